//! What runs beside a member for as long as it takes part.

use foca_http::Board;

use crate::Failure;
use crate::daemon::internal_queries::Answering;
use crate::daemon::listeners::Doors;
use crate::daemon::reload::Reload;
use crate::daemon::systemd::Notify;
use crate::daemon::tasks::Tasks;
#[cfg(unix)]
use crate::handlers::Handlers;
use crate::persist::files::Files;
use crate::persist::writer::Keeper;

/// What runs beside the member. Its tasks end when this is dropped.
pub(crate) struct Company {
    pub(crate) notify: Notify,
    /// What writes the files for a last time when the member has ended.
    pub(crate) keepers: Vec<Keeper>,
    /// Handlers for `member-leave`, which finish after this agent's own leave.
    pub(crate) leave_handlers: Tasks,
    #[expect(dead_code, reason = "its end is noticed")]
    tasks: Tasks,
}

impl Company {
    pub(crate) fn begin(files: Files, doors: Doors, reload: Reload) -> Result<Self, Failure> {
        let (mut tasks, notify) = (Tasks::default(), reload.notify.clone());
        let handle = &reload.handle;
        tasks.spawn(notify.clone().follow(handle.clone()));
        if let Some(rotation) = &reload.rotation {
            tasks.spawn(rotation.watch());
        }
        let answering = Answering::begin(handle);
        let (board, history) = Board::without_thread(handle);
        tasks.spawn(history);
        #[cfg_attr(not(unix), expect(unused_mut, reason = "there are no handlers"))]
        let mut leave_handlers = Tasks::default();
        #[cfg(not(unix))]
        let (boards, heard) = ([board.clone(), board], answering.follow(drop, |_, _, _| {}));
        #[cfg(unix)]
        let handlers = Handlers::begin(&reload, doors.socket(), &mut tasks, &mut leave_handlers);
        #[cfg(unix)]
        let (boards, heard) = (handlers.shown_on(&board), handlers.hear(answering));
        tasks.spawn(heard);
        let mut tags = reload.tags.clone();
        let keepers = files.follow(handle, &mut tags);
        doors.open(boards, handle, &tags, &mut tasks)?;
        tasks.spawn(reload.follow());
        Ok(Self {
            notify,
            keepers,
            leave_handlers,
            tasks,
        })
    }
}
