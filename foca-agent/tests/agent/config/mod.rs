//! The command line, configuration files and their documentation.

mod command_line;
mod doc_examples;
mod file;
mod generated;
mod invalid_options;
mod tutorial;
