//! Reads and writes the files in which tables travel. It needs no cluster.

pub mod folder;
