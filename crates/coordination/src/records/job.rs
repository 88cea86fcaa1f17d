//! The record of an export or an import.

use bytes::Bytes;
use model::job::Job;

use super::{Envelope, FORMAT, Record, RecordFault, from_json_up_to, to_json};
use crate::tree::Node;

/// Keeps older controllers from continuing an import whose items they would number differently.
const WIDE_IMPORT_FORMAT: u32 = 2;
/// Keeps older routers from taking an export with options for a full one in JSON.
const EXPORT_OPTIONS_FORMAT: u32 = 3;

impl Record for Job {
    fn encode(&self) -> Bytes {
        let format = if self
            .export
            .as_ref()
            .is_some_and(|it| !it.options.is_default())
        {
            EXPORT_OPTIONS_FORMAT
        } else if self.is_wide && self.is_running() {
            WIDE_IMPORT_FORMAT
        } else {
            FORMAT
        };
        to_json(&Envelope { format, body: self })
    }

    fn decode_content(data: &[u8]) -> Result<Self, RecordFault> {
        from_json_up_to(EXPORT_OPTIONS_FORMAT, data)
    }

    fn belongs_to(&self, node: &Node) -> bool {
        *node == Node::Job(self.id)
    }
}

#[cfg(test)]
mod tests {
    use model::job::{End, Outcome};

    use super::*;

    #[test]
    fn an_older_version_reads_a_wide_import_only_after_its_end() {
        let old = br#"{"format":1,"id":"00000000000001-00000002","table":"books","bucket":"b",
            "prefix":"","request":"{}","progress":{"files":0,"line":0,"items":0,"bytes":0,"errors":0}}"#;
        let mut job = Job::decode_content(old).unwrap();
        let older_reads = |job: &Job| from_json_up_to::<Job>(1, &job.encode()).is_ok();
        assert!(!job.is_wide && older_reads(&job));
        job.is_wide = true;
        assert!(!older_reads(&job));
        assert_eq!(Job::decode_content(&job.encode()).unwrap(), job);
        let outcome = Outcome::Completed;
        job.end = Some(End { millis: 3, outcome });
        assert!(older_reads(&job));
    }
}
