# Maps the names that the simulator uses to those of commit e907e2d.
s/\bhandle_port_unreachable(/handle_refused(/g
s/\benable_port_unreachable(/expect_refusals(/g
s/\.retain_departed(/.keep_gone(/g
s/node\.queries()/node.questions()/g
s/node\.query(/node.ask(/g
s/query\.respond(/query.answer(/g
s/\.readiness()\.is_ready()/.not_ready().is_none()/g
s/\bQueries\b/Questions/g
s/\bQueryError\b/AskError/g
s/\bGoneReason\b/Why/g
# That release has no pause tolerance.
/^ *\.pause_tolerance(/d
