//! Report section on the time to checksum or encrypt (seal) a datagram, and to verify or decrypt
//! (open) it.

use super::Effort;
use super::sampler::time_interleaved;
use super::table::{Table, factor, thousands, time};
use crate::workload::{EnvelopeKind, EnvelopeWorkload, Operation, Workload};

/// Payload sizes in bytes: a `Ping` and a full datagram.
const PAYLOADS: [usize; 2] = [64, 1_200];

pub(super) fn section(effort: Effort) -> String {
    let mut table = Table::new([
        "envelope",
        "payload",
        "checksum",
        "sealed",
        "sealed / checksum",
    ]);

    for payload in PAYLOADS {
        for (name, operation) in [("seal", Operation::Seal), ("open", Operation::Open)] {
            eprintln!("envelopes: {payload} bytes");
            let mut workloads = [EnvelopeKind::Checked, EnvelopeKind::Sealed].map(|kind| {
                Box::new(EnvelopeWorkload::new(kind, operation, payload)) as Box<dyn Workload>
            });
            let medians = time_interleaved(&mut workloads, effort.budget());
            let checked = medians[0];
            let sealed = medians[1];

            table.row([
                name.to_owned(),
                format!("{} B", thousands(payload as u64)),
                time(checked),
                time(sealed),
                factor(sealed / checked),
            ]);
        }
    }
    table.finish()
}
