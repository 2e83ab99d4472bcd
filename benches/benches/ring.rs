//! Benchmarks of hash ring construction and owner lookup.

use criterion::{BenchmarkId, Criterion, criterion_group, criterion_main};
use foca_ring::{Ring, RingNode};

fn ring(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("ring");
    for members in [10_u32, 100, 1_000, 10_000] {
        let place = |n| RingNode::new(format!("cache-{n}")).zone(format!("{}", n % 3));
        let places: Vec<_> = (0..members).map(|n| (place(n), n)).collect();
        group.bench_function(BenchmarkId::new("new", members), |bencher| {
            bencher.iter_with_setup(|| places.clone(), Ring::new);
        });
        let ring = Ring::new(places.iter().cloned());
        for (name, count) in [("one owner", 1), ("two owners", 2)] {
            let mut key = 0_u64;
            group.bench_function(BenchmarkId::new(name, members), |bencher| {
                bencher.iter(|| {
                    key += 1;
                    ring.owners(key.to_le_bytes(), count)
                });
            });
        }
    }
}

criterion_group!(benches, ring);
criterion_main!(benches);
