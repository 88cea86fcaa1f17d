use model::{Stream, Table};

use super::*;

/// Words: `a1` is the table `aaa` with the id 1, `?1` an unread record, and `~1` a table that may
/// return. `x>1` is a trigger of table 1, and `off>1` a disabled one. `+1` says that a restore has
/// filled table 1. `lost` says that ZooKeeper has lost data.
fn view(words: &str) -> View {
    let mut view = View {
        folders: [TableId(1)].into(),
        ..View::default()
    };
    for word in words.split_whitespace() {
        let (kind, digit) = word.split_at(word.len() - 1);
        let id = TableId(digit.parse().unwrap_or_default());
        if word == "lost" {
            view.has_lost_data = true;
        } else if kind == "+" {
            view.restored.insert(id);
        } else if kind == "~" {
            view.returning.insert(id);
        } else if kind == "?" {
            view.tables.insert(id, None);
        } else if let Some(uuid) = kind.strip_suffix('>') {
            let trigger = Trigger {
                table: id,
                stream: id.0,
                function: "ship".to_owned(),
                is_enabled: uuid != "off",
                awaits_enabling: false,
                settings: serde_json::Value::Null,
            };
            view.triggers.insert(uuid.to_owned(), Some(trigger));
        } else {
            let mut table = Table::new(id, kind.repeat(3).parse().unwrap(), Vec::new());
            table.features.streams.push(Stream {
                id: id.0,
                old_image: false,
                new_image: false,
                disabled: None,
                shard_age_millis: None,
            });
            view.tables.insert(id, Some(Definition::of(&table)));
        }
    }
    view
}

/// `!` marks what is lost, and `-` a deleted table.
fn shown(contents: &Contents) -> String {
    let mark = |is_lost| if is_lost { "!" } else { "" };
    let mut words = Vec::new();
    for (id, table) in &contents.tables {
        words.push(format!("{}{}", id.0, mark(table.is_lost)));
    }
    words.extend(contents.deleted.iter().map(|id| format!("-{}", id.0)));
    for (uuid, it) in &contents.triggers {
        words.push(format!("{uuid}>{}{}", it.value.table.0, mark(it.is_lost)));
    }
    words.join(" ")
}

#[test]
fn what_is_deleted_goes_and_what_is_lost_stays() {
    for (views, expected) in [
        ("a1 x>1", "1 x>1"),
        ("a1 x>1, a1", "1"),
        ("a1 x>1, ", "-1"),
        ("a1, ?1", "1"),
        ("?1", ""),
        ("~1", ""),
        ("a1, ~1, ", "1!"),
        ("a1, , lost ~1", "-1"),
        ("a1 x>1, lost, ", "1! x>1!"),
        ("a1 x>1, lost, a1", "1 x>1!"),
        ("a1 x>1, lost a1 x>1", "1 x>1"),
        ("a1 x>1, lost, a1 y>1", "1 y>1"),
        ("a1 x>1, lost, a1, ", "-1"),
        ("a1 x>1, lost, a2", "1! 2 x>1!"),
        ("a1 x>1, lost, a2, a2 +2", "2 -1 x>2!"),
        ("a1 x>1, lost, a2 +2 y>2", "2 -1 y>2"),
        // Table 2 has no backup.
        ("a1 b2 x>2, lost a1 ~2, a1 b2", "1 2 x>2!"),
        ("a1 b2 x>2, lost a1, a1 b2", "1 2 x>2!"),
    ] {
        let steps = views.split(',').map(view);
        let contents = steps.fold(Contents::default(), |last, view| last.updated(&view));
        assert_eq!(shown(&contents), expected, "{views}");
    }
}

#[test]
fn the_replacement_of_a_lost_trigger_awaits_enabling() {
    for (views, expected) in [
        ("a1 x>1, lost a1 off>1, a1 off>1", true),
        ("a1 x>1, lost a1, a1 off>1", true),
        ("a1 x>1, a1 off>1", false),
        ("a1 x>1, lost a1 off>1, a1 x>1, a1 off>1", false),
    ] {
        let steps = views.split(',').map(view);
        let contents = steps.fold(Contents::default(), |last, view| last.updated(&view));
        assert_eq!(
            contents.triggers["off"].value.awaits_enabling, expected,
            "{views}"
        );
    }
}

#[cfg(feature = "mutants")]
#[test]
fn a_loss_that_is_taken_for_a_deletion_is_noticed() {
    assert!(mutants::is_noticed(
        mutants::Mutant("LostTakenForDeleted"),
        what_is_deleted_goes_and_what_is_lost_stays
    ));
}
