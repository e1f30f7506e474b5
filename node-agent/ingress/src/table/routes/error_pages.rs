//! The source of error pages for Ingresses without `default-backend`.

use xebec_model::settings::network_settings::NAMESPACE as SYSTEM_NAMESPACE;

use super::{IngressBuilder, Routes};
use crate::table::annotations::NGINX_PREFIX;

impl Routes {
    /// Returns the index of the cluster's default backend, unless it belongs to another tenant, who would get the cookies
    /// of the namespace's users.
    pub(in crate::table) fn global_error_backend(&self, namespace: &str) -> Option<usize> {
        let route = self.fallback.as_ref().filter(|route| !route.options.is_restricted())?;
        route
            .backends()
            .next()?
            .filter(|_| [namespace, SYSTEM_NAMESPACE].contains(&route.owner.name.namespace.as_str()))
    }
}

impl IngressBuilder<'_> {
    pub(super) fn check_error_pages(&mut self) {
        let pages = &self.options.error_pages;
        if pages.is_enabled()
            && pages.service.is_none()
            && self.routes.global_error_backend(&self.ingress.name.namespace).is_none()
        {
            self.report(
                "BadAnnotation",
                format!("{NGINX_PREFIX}custom-http-errors needs default-backend: it is ignored"),
            );
        }
    }
}
