//! Benchmarks of the latency from a membership update to a subscriber, and of the same update
//! without one.

use benches::workload::{WatchedNode, Workload as _, time};
use criterion::{BenchmarkId, Criterion, criterion_group, criterion_main};

fn views(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("views");
    for members in [10, 1_000, 100_000] {
        for (name, is_watched) in [("not watched", false), ("watched", true)] {
            let mut prepared = None;
            group.bench_function(BenchmarkId::new(name, members), |bencher| {
                let node = prepared.get_or_insert_with(|| WatchedNode::new(members, is_watched));
                bencher.iter_custom(|runs| time(node, runs));
                node.verify();
            });
        }
    }
}

criterion_group!(benches, views);
criterion_main!(benches);
