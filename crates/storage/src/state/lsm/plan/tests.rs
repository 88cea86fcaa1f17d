use super::*;

const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;

/// Runs of these sizes. Each divides all keys among tables of at most 64 MiB.
fn tables(sizes: &[u64]) -> Vec<Vec<(Keys, u64)>> {
    let run = |size: &u64| {
        let count = size.div_ceil(64 * MIB);
        let key = |at: u64| ((at << 32) / count).to_be_bytes().to_vec().into();
        (0..count)
            .map(|at| (key(at)..key(at + 1), size / count))
            .collect()
    };
    sizes.iter().map(run).collect()
}

fn plan(levels: &[u64], first: &[u64], change: impl FnOnce(&mut Shape<'_>)) -> Plan {
    let tables = tables(&[levels, first].concat());
    let runs = tables.iter().map(|run| {
        run.iter()
            .map(|it| Extent {
                keys: &it.0,
                bytes: it.1,
                is_sound: true,
            })
            .collect()
    });
    let mut shape = Shape {
        runs: runs.collect(),
        levels: levels.len(),
        memtable_bytes: 256 * MIB,
        spare_bytes: u64::MAX,
        room: u64::MAX,
        scans_suffer: false,
    };
    change(&mut shape);
    shape.plan()
}

fn chosen(plan: Plan) -> Option<(Kind, Vec<usize>)> {
    plan.merge
        .map(|it| (it.kind, it.parts.iter().map(|it| it.0).collect()))
}

#[test]
fn runs_wait_only_in_a_large_store_with_space_and_without_many_scans() {
    for (last, spare_bytes, scans_suffer, runs) in [
        (10 * GIB, u64::MAX, false, 16),
        (GIB, u64::MAX, false, 8),
        (MIB, u64::MAX, false, 4),
        (10 * GIB, 20 * GIB, false, 10),
        (10 * GIB, 0, false, 4),
        (10 * GIB, u64::MAX, true, 4),
    ] {
        let plan = plan(&[last], &[], |it| {
            (it.spare_bytes, it.scans_suffer) = (spare_bytes, scans_suffer);
        });
        assert_eq!(plan.due_runs, runs);
    }
}

#[test]
fn levels_grow_evenly_up_to_the_last() {
    for (spare_bytes, sizes) in [
        (u64::MAX, &[8][..]),
        (u64::MAX, &[18, 6]),
        (u64::MAX, &[1000, 200, 40, 8]),
        (0, &[18, 6, 2]),
    ] {
        let shape = Shape {
            spare_bytes,
            ..Shape::default()
        };
        let targets = shape.targets(2 * GIB, sizes[0] * GIB);
        assert!(
            targets.iter().map(|it| it / GIB).eq(sizes.iter().copied()),
            "{targets:?}"
        );
    }
}

#[test]
fn the_first_level_takes_the_largest_step_that_fits() {
    let first = [100 * MIB, 100 * MIB, 50 * MIB, 60 * MIB];
    for (room, runs) in [
        (710, &[0, 1, 2, 3, 4][..]),
        (620, &[0, 1, 2]),
        (300, &[3, 4]),
    ] {
        let plan = plan(&[400 * MIB], &first, |it| it.room = room * MIB);
        assert_eq!(chosen(plan), Some((Kind::Plain, runs.to_vec())));
    }
    assert!(plan(&[400 * MIB], &first, |it| it.room = MIB).is_postponed);
    let damaged = plan(&[400 * MIB], &first, |it| it.runs[0][2].is_sound = false);
    assert_eq!(chosen(damaged), Some((Kind::Plain, vec![3, 4])));
    let tiny = plan(&[400 * MIB], &[MIB; 4], |_| {});
    assert_eq!(chosen(tiny), Some((Kind::Plain, vec![1, 2, 3, 4])));
}

#[test]
fn levels_come_and_go_with_the_size_and_a_fuller_one_goes_first() {
    let first = [128 * MIB; 16];
    for (levels, first, expected) in [
        (
            &[9 * GIB][..],
            &first[..],
            Some((Kind::NewLevel, (1..17).collect())),
        ),
        (
            &[18 * GIB, 5 * GIB],
            &first,
            Some((Kind::Plain, (1..18).collect())),
        ),
        (
            &[18 * GIB, 7 * GIB],
            &first,
            Some((Kind::Plain, vec![0, 1])),
        ),
        (&[18 * GIB, 5 * GIB], &[], None),
        (&[GIB, MIB], &[], Some((Kind::Plain, vec![0, 1]))),
    ] {
        assert_eq!(chosen(plan(levels, first, |_| {})), expected);
    }
}

#[test]
fn a_store_of_a_terabyte_takes_the_tables_with_the_least_overlap() {
    let levels = [1000 * GIB, 250 * GIB, 30 * GIB, GIB];
    let light = |room| {
        let plan = plan(&levels, &[], |it| {
            (it.runs[0][401].bytes, it.runs[0][430].bytes, it.room) = (1, MIB, room);
        });
        plan.merge.unwrap().parts
    };
    assert_eq!(light(u64::MAX), [(0, 400..432), (1, 100..108)]);
    assert_eq!(light(GIB), [(0, 400..404), (1, 100..101)]);
    let free = plan(&levels, &[], |it| drop(it.runs[0].drain(40..44)))
        .merge
        .unwrap();
    assert_eq!(
        (free.kind, free.parts),
        (Kind::Move, vec![(0, 40..40), (1, 10..11)])
    );
}
