//! The types that the columns of a CSV get, and the files that are refused.

use serde_json::Value;

use super::*;

/// The items, or the error. The table has the items in `sample`.
fn import(files: &[&[u8]], mut csv: Csv, sample: &[Value]) -> String {
    let folder = tempfile::tempdir().unwrap();
    for (number, content) in files.iter().enumerate() {
        fs::write(folder.path().join(format!("{number}.csv")), content).unwrap();
    }
    let input = Input::find(&[folder.path().to_owned()]).unwrap();
    let mut log = Log::default();
    let survey = input.survey(&csv, &log.schema("t").unwrap(), 0);
    let result = survey
        .and_then(|mut survey| {
            survey.add_sample(sample);
            survey.choose(&csv)
        })
        .and_then(|choices| {
            csv.choices = choices;
            let format = Format::Csv(csv);
            input.read(
                &Options {
                    format,
                    ..into("t")
                },
                &mut log,
            )
        });
    result.map_or_else(|error| error.message, |()| log.0.join(" ").replace('"', ""))
}

/// A file with these cells in the column `c`.
fn column(cells: &[&str]) -> Vec<u8> {
    let row = |cell: &&str| format!("a,\"{}\"\n", cell.replace('"', "\"\""));
    ("id,c\n".to_owned() + &cells.iter().map(row).collect::<String>()).into()
}

#[track_caller]
fn check(found: &str, expected: &str) {
    assert!(found.contains(expected), "{expected} is not in: {found}");
}

#[test]
fn the_cells_decide_the_type_or_stop_the_import() {
    for (cells, expected) in [
        (&["12.50", "", " -3", "null"][..], "c:{N:12.50}"),
        (&["12,5", "1.299"], "c:{N:1299}"),
        (&["12,5", "1,299"], "c:{N:1.299}"),
        (&["1,234.5", "1,299"], "c:{N:1299}"),
        (&["0.125", "1.299"], "c:{N:1.299}"),
        (&["-1.234.567,5"], "c:{N:-1234567.5}"),
        (&["123456789012345"], "c:{N:123456789012345}"),
        (&["TRUE", "false"], "c:{BOOL:true}"),
        (&["WAHR", "FALSCH"], "c:{BOOL:false}"),
        (&["null"], "c:{NULL:true}"),
        (&[r#"[{"S":"a"}]"#, "[]", "NULL"], "c:{L:[{S:a}]}"),
        (&["{}", r#"{"a":1}"#], "c:{M:{a:{N:1}}}"),
        (&[r#"{"a","b"}"#], "c:{SS:[a,b]}"),
        (&["{1, 2}"], "c:{NS:[1,2]}"),
        (&["10115", "80331", "01067"], "c:{S:10115}"),
        (&["5", "+4930123"], "c:{S:5}"),
        (&["5", "12E3"], "c:{S:5}"),
        (&["5", "1234567890123456"], "c:{S:5}"),
        (&["1984", "Emma", "[draft] Ulysses"], "c:{S:1984}"),
        (&["192.168.100.200"], "c:{S:192.168.100.200}"),
        (&["2024-05-06", "6.5.2024"], "c:{S:6.5.2024}"),
        (
            &["9.5", "n/a", "n/a"],
            "line 3: `n/a` in column `c` is no plain number",
        ),
        (&["9.5", "free"], "or add --types c:S for text"),
        (&["true", "1"], "`1` in column `c` is no BOOL"),
        (&["12,50 €"], "is no plain number"),
        (&["$1,200.50"], "is no plain number"),
        (&["1 299,50"], "is no plain number"),
        (
            &["1.299", "5"],
            "line 2: `1.299` in column `c` may have a fraction",
        ),
        (&["1,299"], "add --decimal point"),
        (
            &["1.5", "2,5"],
            "`2,5` in column `c` is no number with a decimal point",
        ),
    ] {
        check(&import(&[&column(cells)], Csv::default(), &[]), expected);
    }
}

#[test]
fn the_sample_and_all_files_must_agree() {
    let [text, number, set] = [json!({"S": "x"}), json!({"N": "1"}), json!({"SS": ["x"]})];
    for (cell, values, expected) in [
        ("10115", vec![&text, &json!({"NULL": true})], "c:{S:10115}"),
        ("1234567890123456", vec![&number], "c:{N:1234567890123456}"),
        (r#"["a"]"#, vec![&set], "c:{SS:[a]}"),
        (
            "007",
            vec![&number],
            "`007` in column `c` does not fit the type N",
        ),
        ("5", vec![&number, &text], "the table's items have several"),
        ("five", vec![&number, &text], "c:{S:five}"),
    ] {
        let sample: Vec<_> = values.iter().map(|it| json!({ "c": it })).collect();
        check(
            &import(&[&column(&[cell])], Csv::default(), &sample),
            expected,
        );
    }
    for (later, expected) in [("01067", "c:{S:10115}"), ("n/a", "1.csv, line 2: `n/a`")] {
        let files: [&[u8]; 2] = [&column(&["10115"]), &column(&[later])];
        check(&import(&files, Csv::default(), &[]), expected);
    }
}

#[test]
fn the_form_of_a_file_tells_its_header_its_decimal_mark_and_its_text() {
    for (text, expected) in [
        ("Books, May\n\nid;c\na;1,5", "t {id:{S:a},c:{N:1.5}}"),
        ("sep=|\nBooks|\nid|c\na|1,5", "t {id:{S:a},c:{N:1.5}}"),
        (
            "a,1\nid,c\nb,2",
            "line 1: this row must name the column `id`",
        ),
        ("id;c;d\na;1.299;2,5", "c:{N:1299}"),
        ("id,c,d\na,1.299,2.5", "c:{N:1.299}"),
        ("id;c;d\na;1.299;2.5", "may have a fraction"),
        (
            "id;c\na;2\nSumme;2",
            "line 3: the last row looks like totals",
        ),
        ("id;c\ntotal;2\na;2", "t {id:{S:total},c:{N:2}}"),
        ("id (S),c (N)\na,1.299", "c:{N:1.299}"),
        ("id (S),c (N)\na,\"1,299\"", "may have a fraction"),
        ("id\nid;c\na;5", "t {id:{S:a},c:{N:5}}"),
        ("id,\nin May,\nid,c\na,5", "t {id:{S:a},c:{N:5}}"),
        ("id\na;5", "t {id:{S:a;5}}"),
        ("\"id\",\"c\",\"d\"\n\"a\",\"10115\",TRUE", "c:{S:10115}"),
        ("\"id\",\"c\"\n7,\"10115\"", "c:{S:10115}"),
        ("\"id\",\"c\",\"d\"\n\"a\",\"5\",NULL", "is in quotes"),
        ("id,c\n7,1\n8,2,3", "line 3: the row has 3 cells"),
        (
            "id,,c\n7, ,1\n8,x,2",
            "line 3: `x` is in column 2, which has no heading",
        ),
        ("id,,c\n7, ,1", "t {id:{S:7},c:{N:1}}"),
        ("id (string);c (number)\na;1.299", "may have a fraction"),
        ("id (string);c (string set)\na;[1]", "c:{SS:[1]}"),
        ("id,it's $1\na,1\nb,x", r#"--types "it's "'$1:S'"#),
        ("id,\"c,d\"\na,1\nb,x", "give each heading a type"),
        // AWS's console quotes all cells.
        ("\"id\",\"c\"\n\"7\",\"5\"", "{id:{S:7},c:{N:5}}"),
        // Ours quotes all but numbers.
        (
            "\u{feff}\"id\",\"c\",\"d\",\"e\",\"f\"\r\n\"a\",\"10115\",1.299,1234567890123456,\"1,5\"\r\n",
            "c:{S:10115},d:{N:1.299},e:{N:1234567890123456},f:{S:1,5}",
        ),
        (
            "\u{feff}\"id\",\"c\"\r\n\"a\",\"10115\"\r\n",
            "is in quotes",
        ),
        // LibreOffice, in German.
        (
            "id,Preis,PLZ,da,Zahl\na,\"1.299,50\",01067,WAHR,1.299\n",
            "Preis:{N:1299.50},PLZ:{S:01067},da:{BOOL:true},Zahl:{N:1299}",
        ),
    ] {
        check(&import(&[text.as_bytes()], Csv::default(), &[]), expected);
    }
}

/// A download of the console with one cell, in the column `c`.
fn download(cell: &str) -> Vec<u8> {
    format!("\u{feff}\"id\",\"c\"\r\n\"a\",{cell}\r\n").into()
}

#[test]
fn a_download_gives_its_values_back_or_is_refused() {
    let quoted = |text: &str| download(&format!("\"{}\"", text.replace('"', "\"\"")));
    for (text, kind, expected) in [
        ("true", None, "add --types c:BOOL, or add --types c:S"),
        ("[1]", None, "c:L (or SS, NS or BS for a set)"),
        ("{}", None, "add --types c:M, or"),
        ("null", None, "add --types c:NULL, or"),
        ("'+4930", None, "c:{S:+4930}"),
        ("''=a;' -b;'c'-", None, "c:{S:'=a; -b;'c'-}"),
        ("'+w==", Some(Kind::B), "c:{B:+w==}"),
        ("1,299", Some(Kind::N), "may have a fraction"),
        (
            r#"{"t": {"$SS": ["a"]}}"#,
            Some(Kind::M),
            "c:{M:{t:{SS:[a]}}}",
        ),
        (
            r#"[{"$B": "aGk="}, {"$NS": [1]}]"#,
            Some(Kind::L),
            "c:{L:[{B:aGk=},{NS:[1]}]}",
        ),
        (r#"{"$M": {"$B": 1}}"#, Some(Kind::M), "c:{M:{$B:{N:1}}}"),
        (r#"[{"N": "1"}]"#, Some(Kind::L), "c:{L:[{M:{N:{S:1}}}]}"),
        (r#"[{"N":"1"}]"#, Some(Kind::L), "c:{L:[{N:1}]}"),
        (r#"[{"$SS": 1}]"#, Some(Kind::L), "`1` is no SS"),
    ] {
        let csv = kind.map_or_else(Csv::default, |kind| typed("c", kind));
        check(&import(&[&quoted(text)], csv, &[]), expected);
    }
    let sample = [json!({"c": {"BOOL": false}})];
    check(
        &import(&[&quoted("true")], Csv::default(), &sample),
        "c:{BOOL:true}",
    );
    let heading = "\u{feff}\"id\",\"'@c\"\r\n\"a\",1\r\n".as_bytes();
    check(&import(&[heading], Csv::default(), &[]), ",@c:{N:1}");
    let no_download = "\u{feff}\"id (S)\",\"c (S)\"\r\n\"a\",\"'+1\"\r\n".as_bytes();
    check(&import(&[no_download], Csv::default(), &[]), "c:{S:'+1}");
    check(
        &import(&[&column(&["'+4930"])], Csv::default(), &[]),
        "c:{S:'+4930}",
    );
}

#[test]
fn a_download_with_types_gives_its_values_back() {
    for (heading, cell, expected) in [
        ("c (string)", r#""true""#, "c:{S:true}"),
        ("c (string)", r#""null""#, "c:{S:null}"),
        ("c (string)", "null", "c:{NULL:true}"),
        ("c (string)", r#""""#, "c:{S:}"),
        ("c (string)", "", "t {id:{S:a}}"),
        ("c (string)", r#""'=1""#, "c:{S:=1}"),
        (" c (L) (number)", "1.299", ", c (L):{N:1.299}"),
        ("c (binary)", r#""'+w==""#, "c:{B:+w==}"),
        ("c (boolean)", r#""false""#, "c:{BOOL:false}"),
        ("c (number set)", r#""[1, 2]""#, "c:{NS:[1,2]}"),
        ("c (list)", r#""[{""N"": ""1""}]""#, "c:{L:[{M:{N:{S:1}}}]}"),
        ("c (mixed)", "5", "the downloaded items had several"),
    ] {
        let file = format!("\u{feff}\"id (string)\",\"{heading}\"\r\n\"a\",{cell}\r\n");
        let sample = [json!({"c": {"M": {}}})];
        check(
            &import(&[file.as_bytes()], Csv::default(), &sample),
            expected,
        );
    }
    let blank = "\u{feff}\"id (string)\"\r\n\" \"\r\n".as_bytes();
    check(&import(&[blank], Csv::default(), &[]), "t {id:{S: }}");
}

#[test]
fn the_form_of_one_file_says_nothing_about_another() {
    for (first, second, expected) in [
        (
            &download("1.299")[..],
            "id;c\nb;2,5",
            "a download's decimal point",
        ),
        (&download("2.5")[..], "id;c\nb;1.299", "may have a fraction"),
        (b"id (S),d (N)\na,1", "id,c\nb,1.299", "may have a fraction"),
        (
            b"\"id\",\"d\"\n\"a\",1",
            "\"id\",\"c\"\n\"b\",\"5\"",
            "c:{N:5}",
        ),
    ] {
        check(
            &import(&[first, second.as_bytes()], Csv::default(), &[]),
            expected,
        );
    }
}

#[test]
fn the_flags_come_first() {
    let sample = [json!({"c": {"BOOL": true}})];
    let with = |csv: &Csv, file: &[u8]| import(&[file], csv.clone(), &sample);
    let mut csv = typed("c", Kind::N);
    check(&with(&csv, b"id;c\na;007\nb;1,5"), "c:{N:1.5}");
    check(&with(&csv, b"id;c\na;1.299"), "may have a fraction");
    csv.decimal = Some(Decimal::Comma);
    check(&with(&csv, b"id;c\na;1.299"), "c:{N:1299}");
    check(
        &with(&csv, b"id;c\na;1.5"),
        "no number with a decimal comma",
    );
    csv.is_all_text = true;
    check(&with(&csv, b"id;c;d\na;1;2"), "c:{N:1},d:{S:2}");
    check(&with(&csv, b"id;c\nK\xf6ln;1"), "add --encoding");
    csv.encoding = Encoding::for_label(b"windows-1252");
    check(&with(&csv, b"id;c\nK\xf6ln \x80;1"), "id:{S:Köln €}");
    let sheet = [&b"PK\x03\x04"[..], &[0xe4; 26], b"mimetype"].concat();
    check(&with(&csv, &sheet), "save it as CSV");
}

#[test]
fn null_keeps_its_value_where_it_is_a_string_or_base64() {
    for (kind, expected) in [
        (Kind::S, "{S:null}"),
        (Kind::B, "{B:null}"),
        (Kind::N, "{NULL:true}"),
        (Kind::SS, "{NULL:true}"),
    ] {
        check(
            &import(&[&column(&["null"])], typed("c", kind), &[]),
            expected,
        );
    }
}
