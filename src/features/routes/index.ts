// The application's own HTTP routes, in `config/routes`.
export { normalizeRoute, type RouteCalls, type RouteDefinition } from './define-route.ts'
export { type RoutesHealthSources, routesCheck } from './health-checks.ts'
export { findConflict, findRouteFiles, loadRoutes, type NamedRoute } from './load-routes.ts'
export { type RunningRoutes, startRoutes } from './start-routes.ts'
