//! Benchmarks of single nodes: the same work for ours and for the published crate, in one group per
//! kind of work.

use std::time::Duration;

use benches::Make;
use benches::workload::{Work, time};
use criterion::measurement::WallTime;
use criterion::{BenchmarkGroup, BenchmarkId, Criterion, criterion_group, criterion_main};

const SIZES: [usize; 3] = [10, 1_000, 100_000];

/// Few, because the published crate needs seconds for some work among 100,000 members.
const SAMPLES: usize = 10;

fn nodes(criterion: &mut Criterion) {
    for work in Work::ALL {
        let mut group = criterion.benchmark_group(work.name());
        group
            .sample_size(SAMPLES)
            .warm_up_time(Duration::from_millis(500))
            .measurement_time(Duration::from_secs(2));
        for members in SIZES.into_iter().filter(|it| *it >= work.members_min()) {
            for make in [Make::Ours, Make::Published] {
                node(&mut group, work, make, members);
            }
        }
    }
}

fn node(group: &mut BenchmarkGroup<'_, WallTime>, work: Work, make: Make, members: usize) {
    let id = BenchmarkId::new(make.as_str().replace('`', ""), members);
    // Prepared once, because criterion calls this for every sample, and only for selected
    // benchmarks.
    let mut prepared = None;
    group.bench_function(id, |bencher| {
        let workload = prepared.get_or_insert_with(|| work.prepare(make, members));
        bencher.iter_custom(|runs| time(workload.as_mut(), runs));
        workload.verify();
    });
}

criterion_group!(benches, nodes);
criterion_main!(benches);
