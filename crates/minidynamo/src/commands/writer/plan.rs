//! The private file with the lines to write.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, BufWriter, Seek as _, Write as _};

use dynamodb::json::Json;
use items::KeySchema;

use super::change::Change;
use super::preview::Preview;
use crate::failure::Failure;

/// The buffer of a file with lines, which are often long.
pub(in crate::commands) const BUFFER_BYTES: usize = 128 << 10;

/// A plan whose lines are being added.
pub(in crate::commands) struct NewPlan {
    file: BufWriter<File>,
    pub(in crate::commands) preview: Preview,
}

#[derive(Debug)]
pub(in crate::commands) struct Plan {
    file: File,
    schema: KeySchema,
    pub(in crate::commands) preview: Preview,
}

impl NewPlan {
    /// `file` is empty.
    pub(in crate::commands) fn new(file: File, preview: Preview) -> Self {
        Self {
            file: BufWriter::with_capacity(BUFFER_BYTES, file),
            preview,
        }
    }

    pub(in crate::commands) fn add(&mut self, change: &Change) -> io::Result<()> {
        self.preview.add(change);
        writeln!(self.file, "{}", change.line())
    }

    pub(in crate::commands) fn finish(self, schema: &KeySchema) -> io::Result<Plan> {
        Ok(Plan {
            file: self.file.into_inner()?,
            schema: schema.clone(),
            preview: self.preview,
        })
    }
}

impl Plan {
    /// Reads the plan of an earlier run.
    pub(in crate::commands) fn open(
        file: File,
        schema: &KeySchema,
        mut preview: Preview,
    ) -> Result<Self, Failure> {
        for line in lines(&file, schema)? {
            let change = line?.change;
            preview.count_attributes(&change);
            preview.add(&change);
        }
        Ok(Self {
            file,
            schema: schema.clone(),
            preview,
        })
    }

    pub(in crate::commands) fn lines(
        &self,
    ) -> Result<impl Iterator<Item = Result<Line, Failure>>, Failure> {
        lines(&self.file, &self.schema)
    }

    /// The same lines, without the cost of parsing them.
    pub(in crate::commands) fn texts(
        &self,
    ) -> Result<impl Iterator<Item = Result<String, Failure>>, Failure> {
        texts(&self.file)
    }

    /// Parses one of these texts.
    pub(in crate::commands) fn change_in(&self, text: &str) -> Result<Change, Failure> {
        read_line(text, &self.schema)
    }

    pub(in crate::commands) fn sync(&self) -> io::Result<()> {
        self.file.sync_all()
    }
}

/// A line of the plan.
pub(in crate::commands) struct Line {
    /// Without its end.
    pub(super) text: String,
    pub(in crate::commands) change: Change,
}

fn lines(
    file: &File,
    schema: &KeySchema,
) -> Result<impl Iterator<Item = Result<Line, Failure>>, Failure> {
    Ok(texts(file)?.map(|text| {
        let text = text?;
        let change = read_line(&text, schema)?;
        Ok(Line { text, change })
    }))
}

fn texts(file: &File) -> Result<impl Iterator<Item = Result<String, Failure>>, Failure> {
    let mut reader = BufReader::with_capacity(BUFFER_BYTES, file);
    reader.rewind().map_err(|error| damaged(&error))?;
    Ok(reader
        .lines()
        .map(|text| text.map_err(|error| damaged(&error))))
}

/// Reads a line that the writer has written.
pub(super) fn read_line(text: &str, schema: &KeySchema) -> Result<Change, Failure> {
    let line = Json::parse(text.as_bytes()).map_err(|error| damaged(&error))?;
    Change::parse(&line, schema).map_err(|problem| damaged(&problem))
}

fn damaged(cause: &dyn Display) -> Failure {
    Failure::new(format!("can't read the saved lines: {cause}"))
}

pub(in crate::commands) fn unusable_copy(cause: &dyn Display) -> Failure {
    Failure::new(format!(
        "can't keep a copy of the lines in {}: {cause}; set TMPDIR to a directory with room for it",
        std::env::temp_dir().display()
    ))
}
