//! Recovery from network partitions.

mod single_node;
mod total;
mod two_way;
