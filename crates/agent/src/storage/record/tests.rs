//! Tests that the election record survives interrupted saves and damaged slots.
//!
//! The file has two pairs of slots. Saves alternate between the pairs, and write the record to both slots of one.

use super::*;
use xenon_election::NodeId;

fn record(term: u64) -> Record {
    Record { term, vote: Some(NodeId::new("127.0.0.1:1")), ..Record::default() }
}

const DEADLINE: Duration = Duration::from_secs(10);

async fn save_and_reopen(dir: &Path, terms: &[u64]) -> Option<Record> {
    let (mut store, _) = Store::open(dir).unwrap();
    for term in terms {
        store.save(&record(*term), DEADLINE).await.unwrap();
    }
    drop(store);
    reopen(dir).unwrap()
}

/// Retries, because the writer thread releases the lock shortly after the store is dropped.
fn reopen(dir: &Path) -> Result<Option<Record>, StoreError> {
    for _ in 0..1000 {
        match Store::open(dir) {
            Err(StoreError::Locked { .. }) => std::thread::sleep(Duration::from_millis(1)),
            outcome => return outcome.map(|(_, record)| record),
        }
    }
    panic!("the lock is never let go");
}

/// Overwrites bytes at offset `at` of a slot.
fn slot(dir: &Path, slot: u64, at: u64, bytes: &[u8]) {
    let file = OpenOptions::new().write(true).open(dir.join(FILE)).unwrap();
    file.write_all_at(bytes, slot * SLOT_BYTES as u64 + at).unwrap();
}

fn damage(dir: &Path, number: u64, at: u64) {
    slot(dir, number, at, b"\xff\xff\xff");
}

#[tokio::test]
async fn s1_what_was_saved_is_read_again() {
    for count in 1..6 {
        let dir = tempfile::tempdir().unwrap();
        let terms: Vec<u64> = (1..=count).collect();
        assert_eq!(save_and_reopen(dir.path(), &terms).await, Some(record(count)));
        // Save again over the existing file.
        assert_eq!(save_and_reopen(dir.path(), &[count + 1]).await, Some(record(count + 1)));
    }
}

#[tokio::test]
async fn a_first_start_has_no_record() {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(Store::open(&dir.path().join("new")).unwrap().1, None);
}

#[tokio::test]
async fn s2_any_one_damaged_slot_loses_nothing_and_is_mended() {
    for number in 0..4 {
        for at in [0, 9, 13, 17, 25, 30] {
            let dir = tempfile::tempdir().unwrap();
            save_and_reopen(dir.path(), &[1, 2, 3]).await;
            damage(dir.path(), number, at);
            assert_eq!(reopen(dir.path()).unwrap(), Some(record(3)), "slot {number} at {at}");
            // The third save went to the first pair; its other slot may go bad now.
            damage(dir.path(), u64::from(number == 0), at);
            assert_eq!(reopen(dir.path()).unwrap(), Some(record(3)), "slot {number} at {at}, then the other");
        }
    }
}

/// Interrupts a save at every sector of either slot, in any order. Reading must return the old or the new record.
#[tokio::test]
async fn s1_interrupted_save_keeps_the_previous_record() {
    const SECTOR: usize = 32;
    for saved in 0..3_u64 {
        let seq = saved + 1;
        let new = encode(&record(seq), seq).unwrap();
        let sectors: Vec<_> = new.chunks(SECTOR).enumerate().collect();
        for torn in 1..sectors.len() {
            for other in [0, torn, sectors.len()] {
                for from_the_end in [false, true] {
                    let dir = tempfile::tempdir().unwrap();
                    save_and_reopen(dir.path(), &(1..=saved).collect::<Vec<_>>()).await;
                    for (number, written) in Pair::of(seq).slots().into_iter().zip([torn, other]) {
                        let mut order = sectors.clone();
                        if from_the_end {
                            order.reverse();
                        }
                        for (index, sector) in order.into_iter().take(written) {
                            slot(dir.path(), number, (index * SECTOR) as u64, sector);
                        }
                    }
                    let before = (saved > 0).then(|| record(saved));
                    let read = reopen(dir.path());
                    let read = read.unwrap_or_else(|error| panic!("{saved}, {torn} and {other}: {error}"));
                    assert!(
                        read == before || read == Some(record(seq)),
                        "{saved}, {torn}, {other}: {read:?}"
                    );
                    // The result is stable across reopening, and the next save works.
                    assert_eq!(reopen(dir.path()).unwrap(), read);
                    assert_eq!(save_and_reopen(dir.path(), &[9]).await, Some(record(9)));
                }
            }
        }
    }
}

#[tokio::test]
async fn s2_damage_that_no_crash_leaves_stops_the_agent() {
    let zeros = vec![0; SLOT_BYTES];
    type Harm<'a> = &'a dyn Fn(&Path);
    let harms: [(&str, Harm<'_>); 4] = [
        ("the newer pair is overwritten", &|dir| [0, 1].iter().for_each(|number| damage(dir, *number, 0))),
        ("the newer pair is wiped out", &|dir| {
            [0, 1].iter().for_each(|number| slot(dir, *number, 0, &zeros))
        }),
        ("the older pair is wiped out", &|dir| {
            [2, 3].iter().for_each(|number| slot(dir, *number, 0, &zeros))
        }),
        ("all of it is", &|dir| (0..4).for_each(|number| damage(dir, number, 30))),
    ];
    for (what, harm) in harms {
        let dir = tempfile::tempdir().unwrap();
        save_and_reopen(dir.path(), &[1, 2, 3]).await;
        harm(dir.path());
        let error = reopen(dir.path()).expect_err(what);
        assert!(matches!(error, StoreError::Damaged { .. }), "{what}: {error}");
        assert!(error.to_string().contains("Do not restore an older copy"), "{error}");
    }
}

#[tokio::test]
async fn s2_a_file_cut_short_stops_the_agent() {
    for length in [1000, 2 * SLOT_BYTES as u64, 3 * SLOT_BYTES as u64] {
        let dir = tempfile::tempdir().unwrap();
        save_and_reopen(dir.path(), &[1]).await;
        OpenOptions::new().write(true).open(dir.path().join(FILE)).unwrap().set_len(length).unwrap();
        assert!(matches!(reopen(dir.path()), Err(StoreError::Damaged { .. })), "{length}");
    }
}

#[tokio::test]
async fn a_first_start_that_was_interrupted_is_repeated() {
    for length in [1000, 3 * SLOT_BYTES] {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join(FILE), vec![0; length]).unwrap();
        assert_eq!(reopen(dir.path()).unwrap(), None);
        assert_eq!(std::fs::metadata(dir.path().join(FILE)).unwrap().len(), SLOTS * SLOT_BYTES as u64);
    }
}

#[tokio::test]
async fn two_agents_cannot_share_a_record() {
    let dir = tempfile::tempdir().unwrap();
    let _held = Store::open(dir.path()).unwrap();
    assert!(matches!(Store::open(dir.path()), Err(StoreError::Locked { .. })));
}
