//! Kinds of fault and configuration that each randomized run turns on or off (swarm testing).
//!
//! Runs with varying subsets of faults find more bugs than runs with all faults at once (Groce et
//! al., *Swarm Testing*, ISSTA 2012).

use std::fmt;
use std::str::FromStr;

macro_rules! features {
    ($($(#[$doc:meta])* $variant:ident => $name:literal, $percent:literal;)+) => {
        /// A kind of fault or configuration that a randomized check enables or disables depending
        /// on its RNG seed. `--without` takes the feature's [`Display`](fmt::Display) form.
        #[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
        pub enum Feature { $($(#[$doc])* $variant,)+ }

        impl Feature {
            /// All features, each with the percentage of randomized runs that enable it.
            pub const ALL: &[(Self, u64)] = &[$((Self::$variant, $percent),)+];
        }

        impl fmt::Display for Feature {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(match self { $(Self::$variant => $name,)+ })
            }
        }
    };
}

features! {
    /// Members use the wire format and rules of `foca` 2.0.0. If `Migration` is also enabled, some
    /// members send the native format instead.
    Foca2 => "foca2", 25;
    /// Protocol settings deviate randomly from the preset.
    Settings => "settings", 50;
    /// Each member has an outbound rate limit.
    Ceiling => "ceiling", 30;
    /// The size limits of queues and member tables are set barely high enough for the cluster.
    Bounds => "bounds", 30;
    /// Tombstones of dead members expire quickly.
    Forgetful => "forgetful", 15;
    /// Members stop sending join requests to the seed members as soon as they know any seed.
    SeedsOnce => "seeds-once", 25;
    /// Each datagram may be lost, independently of all other datagrams.
    Loss => "loss", 50;
    /// Datagrams are lost in bursts.
    Bursts => "bursts", 25;
    /// Datagrams are duplicated.
    Duplicates => "duplicates", 30;
    /// Datagrams are delayed and reordered.
    Reordering => "reordering", 30;
    /// Members crash permanently.
    Crashes => "crashes", 50;
    /// Members crash and restart.
    Restarts => "restarts", 50;
    /// Members leave gracefully, and some rejoin.
    Leaves => "leaves", 50;
    /// Running members replace their identity with a later generation at the same address.
    Renames => "renames", 30;
    /// Settings change at run time.
    Changes => "changes", 25;
    /// Processes are paused and resumed.
    Pauses => "pauses", 50;
    /// Processes cannot receive or send while their timers keep running.
    Blocks => "blocks", 30;
    /// Processes are slow to handle datagrams.
    Slowness => "slowness", 30;
    /// The network has one-way partitions.
    Cuts => "cuts", 40;
    /// The network splits in two.
    Partitions => "partitions", 40;
    /// Single members are isolated from all peers.
    Isolation => "isolation", 40;
    /// Clocks jump ahead.
    Jumps => "jumps", 30;
    /// Members receive corrupted datagrams.
    Garbage => "garbage", 40;
    /// Old datagrams are delivered again, to their original destination or to another member.
    Replays => "replays", 40;
    /// Unknown peers flood members with requests.
    Floods => "floods", 30;
    /// The application sends custom broadcasts. In a liveness check, it changes its metadata faster
    /// than the rate limit allows.
    Broadcasts => "broadcasts", 30;
    /// Members are split between two regions with extra latency between them.
    Regions => "regions", 25;
    /// Some members have rate-limited, lossy network access.
    Narrowness => "narrowness", 30;
    /// Members move to other addresses.
    Moves => "moves", 30;
    /// An attacker with the cluster key sends forged updates.
    Insiders => "insiders", 20;
    /// Members send different wire formats, as during a migration, and accept both formats.
    Migration => "migration", 15;
    /// The cluster is larger than usual, to reach protocol limits that only large clusters hit.
    Crowds => "crowds", 6;
}

impl FromStr for Feature {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let known = || Self::ALL.iter().map(|(feature, _)| *feature);
        known()
            .find(|feature| feature.to_string() == text)
            .ok_or_else(|| {
                let names: Vec<_> = known().map(|feature| feature.to_string()).collect();
                format!(
                    "unknown feature {text:?}; expected one of: {}",
                    names.join(", ")
                )
            })
    }
}
