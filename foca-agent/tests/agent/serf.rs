//! Handler behavior that scripts written for serf rely on.
