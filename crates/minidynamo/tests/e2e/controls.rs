//! The controls for tests, `--rough` and `--throttle`, as docs/reference/controls.md describes them.
//!
//! The tests themselves are the cases in `controls/`, because their clients are AWS's SDKs.

use tokio::process::Command;

use crate::support::{Output, Scale, binary, crate_folder, root};

async fn check(arguments: &[&str]) {
    let here = crate_folder();
    let libraries = ["scripts", "target/programs/python"].map(|it| root().join(it));
    let mut pytest = Command::new("python3");
    pytest
        .args(["-B", "-m", "pytest", "-q", "--tb=short"])
        .args(["-p", "no:cacheprovider", "-p", "testing.no_skips"])
        .arg(format!("--binary={}", binary()))
        .args(arguments)
        .current_dir(here.join("tests/e2e/controls"))
        .env("PYTHONPATH", std::env::join_paths(libraries).unwrap())
        .env("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1");
    let output = Output::of_scenario(pytest).await;
    assert_eq!(output.code, 0, "{}\n{}", output.stdout, output.stderr);
}

#[tokio::test(flavor = "multi_thread")]
async fn each_control_and_each_effect_works_through_an_sdk_and_is_guarded() {
    check(&["--ignore=test_rough.py", "--ignore=test_examples.py"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rough_server_fails_programs_with_the_usual_bugs_and_passes_correct_ones() {
    let seeds = Scale::from_environment().count(2, 20);
    let seeds = format!("--seeds={seeds}");
    check(&["test_rough.py", "test_examples.py", &seeds]).await;
}
