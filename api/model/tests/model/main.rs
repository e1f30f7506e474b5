//! Integration tests of the object model: canonical bytes, quantities and the resources of pods.

mod object;
mod pod_resources;
mod quantities;
