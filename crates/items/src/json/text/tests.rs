use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};

use super::*;

/// All sets of instructions that this processor has.
fn levels() -> Vec<Level> {
    let best = Level::new();
    let lower: [Option<Level>; _] = cfg_select! {
        target_arch = "x86_64" => [best.as_avx2().map(Level::Avx2), best.as_sse4_2().map(Level::Sse4_2)],
        _ => [],
    };
    let lower = lower.into_iter().flatten();
    lower.chain([best, Level::baseline()]).collect()
}

fn assert_like_serde(text: &[u8]) {
    let valid = str::from_utf8(text).ok();
    let expected = serde_json::to_string(valid.unwrap_or_default()).unwrap();
    for level in levels() {
        let mut out = b"\"".to_vec();
        let written = write(level, text, &mut out);
        out.push(b'"');
        assert_eq!(written.is_some(), valid.is_some(), "{level:?}: {text:?}");
        assert_eq!(str::from_utf8(&out), Ok(&*expected), "{level:?}: {text:?}");
    }
}

/// Runs of plain bytes, of escapes and of longer characters, and rarely any byte.
fn any_bytes() -> impl Strategy<Value = Vec<u8>> {
    let run = prop_oneof![
        4 => "[ -~]{0,40}".prop_map(String::into_bytes),
        4 => r#"["\\\x08\t\n\x0C\ru]{0,40}"#.prop_map(String::into_bytes),
        2 => "[é€𝄞\"]{0,10}".prop_map(String::into_bytes),
        1 => vec(0..b' ', 1),
        1 => vec(any::<u8>(), 1),
    ];
    vec(run, 0..10).prop_map(|runs| runs.concat())
}

proptest! {
    #![proptest_config(Config {
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..Config::default()
    })]

    /// Some of these lengths end within a character.
    #[test]
    fn any_text_of_any_length_gets_the_bytes_that_serde_writes(text in any_bytes()) {
        for length in 0..=text.len() {
            assert_like_serde(&text[..length]);
        }
    }
}

#[test]
fn each_byte_is_escaped_or_refused_at_each_place() {
    for byte in 0..=u8::MAX {
        for place in 0..=2 * BLOCK {
            for others in *b"a\"" {
                let mut text = [others; 2 * BLOCK + 1];
                text[place] = byte;
                assert_like_serde(&text);
            }
        }
    }
}

#[test]
fn each_shuffle_keeps_the_backslashes_of_its_special_bytes() {
    for special in 0..SHUFFLES.len() {
        let byte = |place: usize| match special >> (place % GROUP) & 1 {
            1 => b"\"\\\n"[place % 3],
            _ => b'0' + place as u8,
        };
        assert_like_serde(&std::array::from_fn::<_, BLOCK, _>(byte));
    }
}
