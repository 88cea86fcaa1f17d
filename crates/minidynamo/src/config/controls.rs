//! The flags for tests of `local` and `dev`. No variable and no file sets them, so that none reaches
//! a server by accident.

use std::path::PathBuf;

use router::ControlSettings;

use crate::functions::seeded;
use crate::number;

#[derive(Debug, clap::Args)]
#[group(id = "control_flags")]
pub struct Flags {
    /// Let tests control the server at /_minidynamo/. `local` needs this only to reset data on
    /// disk
    #[arg(long)]
    pub controls: bool,
    /// Do what DynamoDB may do: cut pages, leave parts of batches unprocessed, let indexes lag, and
    /// throttle. The same number repeats the choices
    #[arg(long, value_name = "SEED", allow_negative_numbers = true, value_parser = number::any::<u64>)]
    rough: Option<u64>,
    /// Make provisioned tables and their indexes obey their throughput
    #[arg(long)]
    throttle: bool,
    /// When expired items are deleted [default: automatic]
    #[arg(long, value_name = "MODE")]
    expiry: Option<Expiry>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Expiry {
    /// Soon after their time
    Automatic,
    /// Only by the control `expire`
    Manual,
}

impl Flags {
    /// A given flag that works only in a server with controls.
    pub(crate) fn dependent(&self) -> Option<&'static str> {
        let flags = [
            ("--rough", self.rough.is_some()),
            ("--throttle", self.throttle),
            ("--expiry manual", self.expiry == Some(Expiry::Manual)),
        ];
        flags.into_iter().find(|it| it.1).map(|it| it.0)
    }

    /// `keeps_data`: the data outlives the process.
    pub(crate) fn settings(
        &self,
        keeps_data: bool,
        seed: &[PathBuf],
        parameters: &[String],
    ) -> ControlSettings {
        ControlSettings {
            may_reset: self.controls || !keeps_data,
            rough: self.rough,
            throttle: self.throttle,
            manual_expiry: self.expiry == Some(Expiry::Manual),
            functions: seeded::of_seed(seed, parameters),
        }
    }
}
