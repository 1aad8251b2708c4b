// The table of routes in `status`.
import type { RouteStatus } from '../../api/http/routes-api.ts'
import type { Io } from '../io.ts'
import { formatTable } from './table.ts'

export const formatRoutes = (io: Io, routes: readonly RouteStatus[]): string =>
  formatTable(
    io,
    ['route', 'path', 'access', 'state', 'requests', 'refused', 'failed'],
    routes.map(({ name, path, access, state, requests, refused, failed }) =>
      [name, path, access, state, requests, refused, failed].map(String),
    ),
  )
