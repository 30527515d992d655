//! Tests the data directory swap, including its resumption and rollback.

mod power;

use crate::data_dir::node_files::PERSISTED;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::*;
use crate::data_dir::engine_files::{EngineFiles, FileKind};

thread_local! {
    /// The number of steps that succeed before the simulated crash.
    static LEFT: Cell<Option<usize>> = const { Cell::new(None) };
}

pub(super) fn step() -> io::Result<()> {
    match LEFT.get() {
        Some(0) => Err(io::Error::other("the test ends it here")),
        left => {
            LEFT.set(left.map(|left| left - 1));
            Ok(())
        }
    }
}

/// Simulates a crash after the given number of steps.
fn ends_after(steps: usize, work: impl FnOnce() -> Result<(), CopyError>) -> Result<(), CopyError> {
    LEFT.set(Some(steps));
    let outcome = work();
    LEFT.set(None);
    outcome
}

/// Prefers tmpfs, where syncs are free.
fn dir() -> tempfile::TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).expect("directory")
}

/// A data directory with binary logs outside, and a copy.
struct Place {
    dir: tempfile::TempDir,
    inside: bool,
}

impl Place {
    fn made(inside: bool, with_data: bool) -> Self {
        Self::filled(dir(), inside, with_data)
    }

    fn filled(dir: tempfile::TempDir, inside: bool, with_data: bool) -> Self {
        let place = Self { dir, inside };
        for (name, text) in
            [("logs/binlog.000001", "old"), ("logs/binlog.index", "old"), ("logs/other", "other")]
        {
            place.write(&place.root().join(name), text);
        }
        if with_data {
            place.write(&place.data().join("ibdata1"), "old");
            place.write(&place.data().join("d/t.ibd"), "old");
            place.write(&place.data().join("only-old"), "old");
            place.write(&place.data().join(PERSISTED), "old");
        }
        for name in ["ibdata1", "d/t.ibd", "only-new", PERSISTED] {
            place.write(&place.made_copy().join(name), "new");
        }
        if inside {
            place.write(&place.data().join("lost+found/x"), "kept");
        }
        place
    }

    fn root(&self) -> PathBuf {
        std::fs::canonicalize(self.dir.path()).expect("canonical")
    }

    fn data(&self) -> PathBuf {
        self.root().join("data")
    }

    fn made_copy(&self) -> PathBuf {
        if self.inside { self.data().join(".xenon-copy/data") } else { self.root().join(".xenon-copy/data") }
    }

    fn write(&self, path: &Path, text: &str) {
        std::fs::create_dir_all(path.parent().expect("parent")).expect("create");
        std::fs::write(path, text).expect("write");
    }

    fn swap(&self) -> Swap {
        let logs = vec![LogsOutside { dir: self.root().join("logs"), base: "binlog".to_owned() }];
        let layout = Layout { data: self.data(), inside: self.inside, logs, subdirs: vec![], engine: vec![] };
        Swap::plan(layout, &self.made_copy(), "2026").expect("plan")
    }

    /// All files, relative, with their text.
    fn files(&self) -> BTreeMap<String, String> {
        let mut files = BTreeMap::new();
        let root = self.root();
        crate::data_dir::walk(&root, &mut |path, meta| {
            if meta.is_file() {
                let name = path.strip_prefix(&root).expect("below").to_string_lossy().into_owned();
                files.insert(name, std::fs::read_to_string(path).expect("read"));
            }
            Ok(())
        })
        .expect("walk");
        files
    }
}

fn data_is(place: &Place, text: &str) {
    for name in ["ibdata1", "d/t.ibd", PERSISTED, &format!("only-{text}")] {
        let found = std::fs::read_to_string(place.data().join(name)).unwrap_or_default();
        assert_eq!(found, text, "{name} in {:?}", place.files());
    }
    let other = if text == "old" { "only-new" } else { "only-old" };
    assert!(!place.data().join(other).exists());
}

#[test]
fn swap_and_undo_are_idempotent() {
    for (inside, with_data) in [(false, true), (false, false), (true, true), (true, false)] {
        let place = Place::made(inside, with_data);
        let before = place.files();
        let swap = place.swap();
        assert_eq!(
            (place.files(), swap.state()),
            (before.clone(), SwapState::Before),
            "a plan changes nothing"
        );
        assert!(swap.remove_old().is_err(), "not before it is done");
        for _ in 0..2 {
            for _ in 0..2 {
                swap.forward().expect("forward");
                assert_eq!(swap.state(), SwapState::After);
                data_is(&place, "new");
                assert!(
                    !place.root().join("logs/binlog.index").exists()
                        && place.root().join("logs/other").exists()
                );
            }
            // The new data writes logs of its own, which another `forward` leaves alone.
            place.write(&place.root().join("logs/binlog.000007"), "new");
            swap.forward().expect("forward");
            assert!(place.root().join("logs/binlog.000007").exists());
            for _ in 0..2 {
                swap.undo().expect("undo");
                assert_eq!(place.files(), before, "inside {inside}, data {with_data}");
                assert_eq!(swap.state(), SwapState::Before);
            }
        }
        swap.forward().expect("forward");
        for _ in 0..2 {
            swap.remove_old().expect("removed");
        }
        assert_eq!(swap.undo().is_err(), with_data || inside, "what is removed does not come back");
        swap.forward().expect("forward");
        data_is(&place, "new");
        assert!(!swap.old().exists());
        assert!(!place.files().values().any(|text| text == "old"), "{:?}", place.files());
    }
}

/// After a crash at any step of a swap or rollback, both directions can continue.
#[test]
fn interrupted_swap_resumes_or_rolls_back() {
    for inside in [false, true] {
        for (first, back) in [(true, true), (true, false), (false, true), (false, false)] {
            let mut steps = 0;
            loop {
                let place = Place::made(inside, true);
                let (before, swap) = (place.files(), place.swap());
                let ended = if first {
                    ends_after(steps, || swap.forward())
                } else {
                    swap.forward().expect("forward");
                    ends_after(steps, || swap.undo())
                };
                both_ways(&place, &swap, &before, back);
                if ended.is_ok() {
                    break;
                }
                steps += 1;
            }
            assert!(steps > 8, "only {steps} steps");
        }
    }
}

/// A rollback is possible only while the old data still has its name.
#[test]
fn interrupted_removal_resumes() {
    for inside in [false, true] {
        let mut steps = 0;
        loop {
            let place = Place::made(inside, true);
            let (before, swap) = (place.files(), place.swap());
            swap.forward().expect("forward");
            let ended = ends_after(steps, || swap.remove_old());
            assert_eq!(swap.state(), SwapState::After);
            if swap.old().exists() {
                swap.undo().expect("undo");
                assert_eq!(place.files(), before);
                swap.forward().expect("forward");
            } else {
                assert!(swap.undo().is_err(), "there is nothing to go back to");
            }
            swap.remove_old().expect("it goes on");
            assert!(swap.aside().is_empty());
            assert!(!place.files().values().any(|text| text == "old"), "{:?}", place.files());
            if ended.is_ok() {
                break;
            }
            steps += 1;
        }
        assert!(steps > 3, "only {steps} steps");
    }
}

/// Checks the state on disk: data that is reported as complete is usable, and any start is read-only (L5).
fn both_ways(place: &Place, swap: &Swap, before: &BTreeMap<String, String>, back: bool) {
    assert!(place.data().join(PERSISTED).exists(), "{:?}", place.files());
    match swap.state() {
        SwapState::Before => assert_eq!(&place.files(), before),
        SwapState::After => data_is(place, "new"),
        SwapState::Between => {}
    }
    if back {
        swap.undo().expect("undo");
        assert_eq!((&place.files(), swap.state()), (before, SwapState::Before));
    } else {
        swap.forward().expect("forward");
        data_is(place, "new");
        assert_eq!(swap.state(), SwapState::After);
    }
}

#[test]
fn reports_conflicting_directories() {
    let place = Place::made(false, true);
    let layout = Layout { data: place.data(), inside: false, logs: vec![], subdirs: vec![], engine: vec![] };
    let plan =
        |new: &Path, stamp: &str| Swap::plan(layout.clone(), new, stamp).map_err(|error| error.to_string());
    assert!(plan(&place.root().join("nothing"), "1").expect_err("missing").contains("nothing"));
    assert!(plan(&place.made_copy(), "a/b").expect_err("stamp").contains("file name"));
    assert!(plan(Path::new("/proc"), "1").expect_err("device").contains("file systems"));
    std::fs::create_dir(place.root().join("data.xenon-old-1")).expect("create");
    assert!(plan(&place.made_copy(), "1").expect_err("taken").contains("already"));

    // Another mysqld, or an operator, creates a data directory during the swap.
    let swap = plan(&place.made_copy(), "2").expect("plan");
    std::fs::rename(place.data(), swap.old()).expect("half-way");
    assert_eq!(swap.state(), SwapState::Between);
    std::fs::create_dir(place.data()).expect("create");
    assert!(swap.forward().expect_err("in the way").to_string().contains("move it away"));
    assert!(swap.undo().expect_err("in the way").to_string().contains("move it away"));
    std::fs::remove_dir(place.data()).expect("remove");
    swap.undo().expect("undo");
    data_is(&place, "old");

    let place = Place::made(true, true);
    let layout = Layout { data: place.data(), inside: true, logs: vec![], subdirs: vec![], engine: vec![] };
    let error = Swap::plan(layout, &place.root().join("logs"), "1").expect_err("outside").to_string();
    assert!(error.contains("cannot be renamed"), "{error}");
}

/// Binary and relay logs in one directory, as most have them.
#[test]
fn two_logs_in_one_dir() {
    let place = Place::made(false, true);
    let logs = place.root().join("logs");
    for name in ["relay.000001", "relay.index"] {
        place.write(&logs.join(name), "old");
    }
    let before = place.files();
    let log = |base: &str| LogsOutside { dir: logs.clone(), base: base.to_owned() };
    let layout = Layout {
        data: place.data(),
        inside: false,
        logs: vec![log("binlog"), log("relay")],
        subdirs: vec![],
        engine: vec![],
    };
    let swap = Swap::plan(layout, &place.made_copy(), "2026").expect("plan");
    swap.forward().expect("forward");
    for name in ["binlog.000001", "binlog.index", "relay.000001", "relay.index"] {
        assert!(!logs.join(name).exists(), "{name} is the old data's: {:?}", place.files());
    }
    // The new data's server writes both.
    place.write(&logs.join("binlog.000001"), "new");
    place.write(&logs.join("relay.000001"), "new");
    swap.undo().expect("undo");
    assert_eq!(place.files(), before);
    swap.forward().expect("forward");
    swap.remove_old().expect("removed");
    assert!(!place.files().values().any(|text| text == "old"), "{:?}", place.files());
}

/// The new data's server writes logs of the same names in the same places.
#[test]
fn finds_old_log_after_swap() {
    for with_data in [true, false] {
        let place = Place::made(false, with_data);
        if with_data {
            for name in ["binlogs/b.1000000", "binlogs/b.999999", "binlogs/b.index", "binlogs/b.x"] {
                place.write(&place.data().join(name), "old");
            }
        }
        let swap = place.swap();
        swap.forward().expect("forward");
        place.write(&place.root().join("logs/binlog.000001"), "new");
        place.write(&place.data().join("binlogs/b.000001"), "new");
        let outside = place.root().join("logs/binlog");
        let files = swap.old_log(&outside.to_string_lossy()).expect("files");
        let [file] = files.as_slice() else { panic!("{files:?}") };
        assert_eq!(std::fs::read_to_string(file).expect("read"), "old");
        let aside = swap.aside();
        assert!(aside.iter().any(|dir| file.starts_with(dir)) && aside.len() == 1 + usize::from(with_data));
        // As an absolute path, too: then its index names the new data's files.
        let whole = place.data().join("binlogs/b").to_string_lossy().into_owned();
        for base in ["binlogs/b", &whole] {
            let files = swap.old_log(base).expect("files");
            let inside = ["b.999999", "b.1000000"].map(|name| swap.old().join("binlogs").join(name));
            assert_eq!(files, if with_data { inside.to_vec() } else { vec![] });
        }
    }
}

/// The paths of the redo and undo files of [`with_engine_files`], relative to the `logs` directory.
const ENGINE_FILES: [&str; 3] = ["#innodb_redo/#ib_redo1", "undo_001", "undo_002"];

fn with_engine_files(place: &Place) -> Swap {
    let directory = place.root().join("logs");
    for name in ENGINE_FILES {
        place.write(&directory.join(name), "old");
        place.write(&place.made_copy().join(name), "new");
    }
    let engine =
        [FileKind::Redo, FileKind::Undo].map(|kind| EngineFiles { kind, directory: directory.clone() });
    Swap::plan(Layout { engine: engine.into(), ..place.swap().layout }, &place.made_copy(), "2026")
        .expect("plan")
}

/// Engine files in place belong to the data in place, and none is missing unless the swap says so.
fn assert_not_mixed(place: &Place, swap: &Swap) {
    let files = place.files();
    for name in ENGINE_FILES {
        match files.get(&format!("logs/{name}")) {
            Some(text) => data_is(place, text),
            None => assert_eq!(swap.state(), SwapState::Between, "{files:?}"),
        }
    }
}

#[test]
fn engine_files_survive_an_interruption_at_every_step() {
    for inside in [false, true] {
        for (forward, back) in [(true, true), (true, false), (false, true), (false, false)] {
            for steps in 0.. {
                let place = Place::made(inside, true);
                let swap = with_engine_files(&place);
                let before = place.files();
                if !forward {
                    swap.forward().expect("forward");
                }
                let ended = ends_after(steps, || if forward { swap.forward() } else { swap.undo() });
                assert_not_mixed(&place, &swap);
                both_ways(&place, &swap, &before, back);
                assert_not_mixed(&place, &swap);
                if back { swap.layout.finish_removing() } else { swap.remove_old() }.expect("removed");
                let files = place.files();
                assert!(
                    files.contains_key("logs/other") && !files.keys().any(|name| name.starts_with("logs/.")),
                    "{files:?}"
                );
                if ended.is_ok() {
                    break;
                }
            }
        }
    }
}

#[test]
fn continues_from_the_record_of_a_released_version() {
    let place = Place::made(false, true);
    let record = serde_json::json!({
        "layout": { "data": place.data(), "inside": false, "logs": [], "subfolders": [] },
        "new": place.made_copy(), "old": place.root().join("data.xenon-old-1"), "had_data": true, "stamp": "1",
    });
    serde_json::from_value::<Swap>(record).expect("record").forward().expect("forward");
    data_is(&place, "new");
}
