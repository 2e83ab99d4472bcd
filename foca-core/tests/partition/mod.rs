//! Recovery from network partitions.

mod after_churn;
mod push_pull;
mod single_node;
mod total;
mod two_way;
