//! Support for flags that only make sense together: clap parses them individually, and they are then combined into one
//! value.

/// Implements clap's traits for `$resolved` by parsing `$written` and calling its `resolve` method.
macro_rules! resolved {
    ($written:ty => $resolved:ty) => {
        impl clap::FromArgMatches for $resolved {
            fn from_arg_matches(matches: &clap::ArgMatches) -> Result<Self, clap::Error> {
                <$written as clap::FromArgMatches>::from_arg_matches(matches)?.resolve()
            }

            fn update_from_arg_matches(&mut self, matches: &clap::ArgMatches) -> Result<(), clap::Error> {
                *self = <Self as clap::FromArgMatches>::from_arg_matches(matches)?;
                Ok(())
            }
        }

        impl clap::Args for $resolved {
            fn augment_args(command: clap::Command) -> clap::Command {
                <$written as clap::Args>::augment_args(command)
            }

            fn augment_args_for_update(command: clap::Command) -> clap::Command {
                <$written as clap::Args>::augment_args_for_update(command)
            }
        }
    };
}

pub(super) use resolved;

/// Returns a clap validation error for an invalid combination of flags.
pub(super) fn validation_error(problem: impl std::fmt::Display) -> clap::Error {
    clap::Error::raw(clap::error::ErrorKind::ValueValidation, problem)
}
