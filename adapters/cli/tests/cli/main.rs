//! Tests of the `quorate` program as users and scripts run it: its exit codes, its error messages of one
//! line, and groups of real nodes, each in its own process.

mod advice;
mod certificates;
mod clusters;
#[cfg(target_os = "linux")]
mod containers;
mod copies;
mod council;
mod council_ending;
mod describe;
mod environment;
mod explore;
mod files;
mod floods;
mod founding;
mod groups;
mod health;
mod histories;
mod http;
mod http_ending;
mod hybrid;
mod identities;
mod init;
#[cfg(target_os = "linux")]
mod jobs;
mod kinds;
mod leases;
mod long_lists;
mod members;
mod node;
mod node_log;
mod planted;
mod program;
mod recordings;
mod recovery;
mod refusals;
mod relay;
mod restores;
mod retired;
mod rules;
mod scripts;
mod shared_key;
mod sick_groups;
mod simulations;
mod status;
mod supervised;
mod timely;
mod tls;
mod top;
mod transfer;
mod watches;
mod without_quorum;
mod wrong_input;
