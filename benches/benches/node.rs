//! Single-node benchmarks of `foca-core` and the published crate, with one group per workload.

use std::time::Duration;

use benches::Implementation;
use benches::workload::{Work, time};
use criterion::measurement::WallTime;
use criterion::{BenchmarkGroup, BenchmarkId, Criterion, criterion_group, criterion_main};

const SIZES: [usize; 3] = [10, 1_000, 100_000];

/// Kept low because some workloads take the published crate seconds at 100,000 members.
const SAMPLES: usize = 10;

fn nodes(criterion: &mut Criterion) {
    for work in Work::ALL {
        let mut group = criterion.benchmark_group(work.name());
        group
            .sample_size(SAMPLES)
            .warm_up_time(Duration::from_millis(500))
            .measurement_time(Duration::from_secs(2));
        for members in SIZES.into_iter().filter(|size| *size >= work.members_min()) {
            for implementation in [Implementation::Ours, Implementation::Published] {
                node(&mut group, work, implementation, members);
            }
        }
    }
}

fn node(
    group: &mut BenchmarkGroup<'_, WallTime>,
    work: Work,
    implementation: Implementation,
    members: usize,
) {
    let id = BenchmarkId::new(implementation.as_str().replace('`', ""), members);
    // Prepare lazily and only once: criterion calls this for every sample of a selected benchmark.
    let mut prepared = None;
    group.bench_function(id, |bencher| {
        let workload = prepared.get_or_insert_with(|| work.prepare(implementation, members));
        bencher.iter_custom(|runs| time(workload.as_mut(), runs));
        workload.verify();
    });
}

criterion_group!(benches, nodes);
criterion_main!(benches);
