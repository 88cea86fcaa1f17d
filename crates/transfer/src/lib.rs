//! Reads and writes the files in which tables travel. It needs no cluster.
//!
//! [`Input::find`] lists the files behind some paths, and checks the manifests of exports.
//! [`Input::read`] then passes their definitions and items to a [`Sink`], in their order. It holds
//! one item at a time, whatever the size of a file. Files that are templates come first, all together.
//!
//! An [`Upload`] is one file that the console has sent. It gives only the items of one table.
//!
//! The routers use the same parts for `ExportTableToPointInTime` and `ImportTable`: [`PartWriter`],
//! the manifests in [`s3`], and [`Lines`] for files that arrive in pieces.

mod assembly;
pub mod changes;
mod definition;
mod digest;
mod documents;
pub mod dynamodb_local;
mod error;
mod find;
pub mod folder;
mod input;
mod item;
mod json;
mod lines;
mod part;
mod pipes;
mod receiver;
mod rows;
pub mod s3;
mod scanner;
mod schema;
mod sdk;
mod selection;
mod shape;
mod sqlite;
mod system_files;
mod template;
#[cfg(test)]
mod tests;
mod text;
mod upload;

pub use definition::Definition;
pub use encoding_rs::Encoding;
pub use error::{Error, Question, Topic};
pub use input::{Format, Input, Options, Place, Sink};
pub use item::Item;
pub use items::Kind;
pub use lines::{Lines, Pause, Piece, Record};
pub use part::PartWriter;
pub use rows::{Choices, Csv, Decimal, Proposal, Survey};
pub use schema::Schema;
pub use system_files::is_system_file;
pub use template::{Application, Trigger};
pub use templates::{Function, Parameters, Role, Secrets};
pub use upload::Upload;
