//! Recovery from network partitions.

mod after_churn;
mod single_node;
mod total;
mod two_way;
