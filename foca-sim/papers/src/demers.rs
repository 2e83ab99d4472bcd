//! Rumour mongering (Demers et al., 1987), modelled in synchronous rounds without a network.

use crate::{Experiment, Row, Run, Table, Tolerance};
use foca_sim_network::random::Dice;

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "demers-rumors",
    has_plot: false,
    summary: "Demers et al. tables 1 to 3: residue, traffic and delay of rumours",
    table,
};

/// Number of sites (nodes) among which a rumour spreads, from section 1.4 of Demers et al.
const SITES: usize = 1_000;

/// How a rumour spreads, and when a site stops spreading it.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Variant {
    /// Informed sites push the rumour. A site stops after k consecutive contacts with sites that
    /// already knew it.
    PushFeedbackCounter,
    /// Informed sites push the rumour. After each contact, a site stops with probability 1/k.
    PushBlindCoin,
    /// Sites pull the rumour. A site stops offering it after k consecutive rounds in which only
    /// informed sites pulled from it.
    PullFeedbackCounter,
}

/// One row of a table in Demers et al. It holds the parameter k that decides when a site stops
/// spreading the rumour, the fraction s of sites never informed (the residue) and its rounding
/// error, the messages per site m, and the number of rounds `t_last` until the final site is
/// informed.
struct Published {
    table: &'static str,
    variant: Variant,
    k: u32,
    residue: f64,
    residue_rounding: f64,
    traffic: f64,
    last: f64,
}

const fn published(
    (table, variant): (&'static str, Variant),
    k: u32,
    (residue, residue_rounding): (f64, f64),
    traffic: f64,
    last: f64,
) -> Published {
    Published {
        table,
        variant,
        k,
        residue,
        residue_rounding,
        traffic,
        last,
    }
}

const TABLE_1: (&str, Variant) = ("table 1", Variant::PushFeedbackCounter);
const TABLE_2: (&str, Variant) = ("table 2", Variant::PushBlindCoin);
const TABLE_3: (&str, Variant) = ("table 3", Variant::PullFeedbackCounter);

const PUBLISHED: [Published; 13] = [
    published(TABLE_1, 1, (0.18, 0.005), 1.7, 16.8),
    published(TABLE_1, 2, (0.037, 0.000_5), 3.3, 16.9),
    published(TABLE_1, 3, (0.011, 0.000_5), 4.5, 17.4),
    published(TABLE_1, 4, (0.003_6, 0.000_05), 5.6, 17.5),
    published(TABLE_1, 5, (0.001_2, 0.000_05), 6.7, 17.7),
    published(TABLE_2, 1, (0.96, 0.005), 0.04, 38.0),
    published(TABLE_2, 2, (0.20, 0.005), 1.6, 33.0),
    published(TABLE_2, 3, (0.060, 0.000_5), 2.8, 32.0),
    published(TABLE_2, 4, (0.021, 0.000_5), 3.9, 32.0),
    published(TABLE_2, 5, (0.008, 0.000_5), 4.9, 32.0),
    published(TABLE_3, 1, (3.1e-2, 5e-4), 2.7, 17.6),
    published(TABLE_3, 2, (5.8e-4, 5e-6), 4.5, 15.4),
    published(TABLE_3, 3, (4.0e-6, 5e-8), 6.1, 14.0),
];

/// Relative tolerance of every checked value.
const RELATIVE_TOLERANCE: f64 = 0.05;

/// Assumed number of runs behind each published residue (the fraction of sites never informed). The
/// paper states the number of runs only for its table 4.
const PUBLISHED_RUNS: f64 = 250.0;

/// Allowed difference between the published and the measured number of uninformed sites, in
/// standard deviations of that count.
const DEVIATIONS: f64 = 2.0;

/// Returns the range of measured residues (fractions of sites never informed) that is consistent
/// with the published one.
///
/// A published residue comes from counting uninformed sites over all runs, and that count can be
/// small: 4.0e-6 is a single site. The range therefore covers every true mean that is within two
/// standard deviations of the count, widened by the relative tolerance.
fn residue_band(row: &Published) -> Tolerance {
    let sites = PUBLISHED_RUNS * SITES as f64;
    let missed = row.residue * sites;
    let squared = DEVIATIONS * DEVIATIONS;
    let middle = missed + squared / 2.0;
    let reach = DEVIATIONS * (missed + squared / 4.0).sqrt();
    let margin = RELATIVE_TOLERANCE * row.residue + row.residue_rounding;
    // Apply the margin as a factor so that a residue of zero never passes.
    let min = (middle - reach) / sites * (1.0 - margin / row.residue);
    Tolerance::Band(min, (middle + reach) / sites + margin)
}

fn table(run: &Run<'_>) -> Table {
    let runs = run.pick(250, 4_000, 100_000);
    let mut rows = Vec::new();
    for row in &PUBLISHED {
        let label = format!("{}, k = {}", row.table, row.k);
        let runs = run.seeds(&label, runs, |seed| spread(row.variant, row.k, seed));
        rows.extend(judge(row, &runs));
    }
    Table {
        name: EXPERIMENT.name,
        plot: None,
        source: "Demers et al. 1987 (reprint CSL-89-1), section 1.4, tables 1 to 3",
        setup: format!(
            "{SITES} sites, one initially infected; synchronous rounds; {runs} runs \
                        per row"
        ),
        rows,
        notes: vec![
            "Assumptions that the paper does not specify: sites act on their state at the start \
             of the round, and a useful contact resets the counter. A residue may also differ \
             by its rounding error and by two standard deviations of a count over 250 runs, the \
             number that the paper gives for another table; 4.0e-6 is one site in 250 runs. \
             Table 2 is shown but not checked. t_ave is omitted because the paper does not \
             define it."
                .to_owned(),
        ],
    }
}

fn judge(row: &Published, runs: &[Spread]) -> [Row; 3] {
    let mean =
        |figure: fn(&Spread) -> f64| runs.iter().map(figure).sum::<f64>() / runs.len() as f64;
    let judged = row.variant != Variant::PushBlindCoin;
    let within = |tolerance| {
        if judged {
            tolerance
        } else {
            Tolerance::Unjudged
        }
    };
    let name = |figure| format!("{}, k = {}: {figure}", row.table, row.k);
    // Show enough digits to tell adjacent published values apart.
    let digits = (1.0 - row.residue.log10().floor()) as usize;
    let relative = within(Tolerance::Relative(RELATIVE_TOLERANCE));
    [
        Row::new(name("residue s"), row.residue, mean(|run| run.residue))
            .within(within(residue_band(row)))
            .digits(digits.max(4)),
        Row::new(name("traffic m"), row.traffic, mean(|run| run.traffic))
            .within(relative)
            .digits(2),
        Row::new(name("rounds t_last"), row.last, mean(|run| run.last))
            .within(relative)
            .digits(1),
    ]
}

/// The result of spreading one rumour.
#[derive(Clone, Copy, Debug)]
struct Spread {
    /// Fraction of the sites that never learn the rumour.
    residue: f64,
    /// Messages sent per site.
    traffic: f64,
    /// The last round in which a site learned the rumour.
    last: f64,
}

fn spread(variant: Variant, k: u32, seed: u64) -> Spread {
    let mut rumor = Rumor::new(seed);
    while rumor.is_spreading() {
        match variant {
            Variant::PushFeedbackCounter | Variant::PushBlindCoin => rumor.push(variant, k),
            Variant::PullFeedbackCounter => rumor.pull(k),
        }
    }
    let missed = rumor
        .sites
        .iter()
        .filter(|site| **site == Site::Susceptible);
    Spread {
        residue: missed.count() as f64 / SITES as f64,
        traffic: f64::from(rumor.sent) / SITES as f64,
        last: rumor.last.into(),
    }
}

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Site {
    Susceptible,
    /// The site learned the rumour in this round, and starts spreading it in the next round.
    Infected,
    /// The site is spreading the rumour. Holds its number of consecutive contacts with sites that
    /// already knew it.
    Infective(u32),
    Removed,
}

struct Rumor {
    sites: Vec<Site>,
    random: Dice,
    round: u32,
    sent: u32,
    last: u32,
}

impl Rumor {
    fn new(seed: u64) -> Self {
        let mut sites = vec![Site::Susceptible; SITES];
        sites[0] = Site::Infective(0);
        Self {
            sites,
            random: Dice::new(seed),
            round: 0,
            sent: 0,
            last: 0,
        }
    }

    fn is_spreading(&self) -> bool {
        self.sites
            .iter()
            .any(|site| matches!(site, Site::Infective(_)))
    }

    /// Runs one round in which every site that is still spreading the rumour pushes it to a random
    /// site.
    fn push(&mut self, variant: Variant, k: u32) {
        self.round += 1;
        for site in 0..SITES {
            let Site::Infective(useless) = self.sites[site] else {
                continue;
            };
            let useful = self.push_to_random_site(site);
            self.sites[site] = match variant {
                Variant::PushBlindCoin if self.random.below(k.into()) == 0 => Site::Removed,
                Variant::PushBlindCoin => Site::Infective(0),
                Variant::PushFeedbackCounter | Variant::PullFeedbackCounter if useful => {
                    Site::Infective(0)
                }
                Variant::PushFeedbackCounter | Variant::PullFeedbackCounter => {
                    state_after(k, useless + 1)
                }
            };
        }
        self.end_round();
    }

    /// Pushes the rumour to a random site and returns whether that site was uninformed at the start
    /// of the round.
    fn push_to_random_site(&mut self, site: usize) -> bool {
        let other = self.other_than(site);
        self.sent += 1;
        let useful = matches!(self.sites[other], Site::Susceptible | Site::Infected);
        if useful {
            self.sites[other] = Site::Infected;
            self.last = self.round;
        }
        useful
    }

    /// Runs one round in which every site pulls from a random site.
    fn pull(&mut self, k: u32) {
        self.round += 1;
        // For each site: whether any site pulled from it, and whether an uninformed site did.
        let mut pulled = vec![(false, false); SITES];
        for site in 0..SITES {
            let other = self.other_than(site);
            if !matches!(self.sites[other], Site::Infective(_)) {
                continue;
            }
            self.sent += 1;
            let useful = self.sites[site] == Site::Susceptible;
            pulled[other] = (true, pulled[other].1 || useful);
            if useful {
                self.sites[site] = Site::Infected;
                self.last = self.round;
            }
        }
        for (site, pulled) in self.sites.iter_mut().zip(pulled) {
            if let (Site::Infective(useless), (true, useful)) = (*site, pulled) {
                *site = if useful {
                    Site::Infective(0)
                } else {
                    state_after(k, useless + 1)
                };
            }
        }
        self.end_round();
    }

    fn end_round(&mut self) {
        for site in &mut self.sites {
            if *site == Site::Infected {
                *site = Site::Infective(0);
            }
        }
    }

    fn other_than(&mut self, site: usize) -> usize {
        let drawn = self.random.below(SITES as u64 - 1) as usize;
        drawn + usize::from(drawn >= site)
    }
}

const fn state_after(k: u32, useless: u32) -> Site {
    if useless >= k {
        Site::Removed
    } else {
        Site::Infective(useless)
    }
}
