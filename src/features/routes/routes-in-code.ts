// Runs routes on the main thread, for the test cluster. They exchange the same messages as those on threads.
import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import { hashOfDefinition } from '../../plugin/code-hash.ts'
import type { NamedRoute } from './load-routes.ts'
import { RouteHost } from './route-host.ts'
import { adviseOnce } from './route-messages.ts'
import { createRouteRunner } from './route-runner.ts'
import type { RouteSource, ServedRoute } from './serve-routes.ts'

export function hostRoutesInCode(routes: readonly NamedRoute[], clock: Clock, log: Log): RouteSource {
  let served = routes.map((route): ServedRoute => {
    const { name, settings } = route
    const receive = createRouteRunner(
      route,
      message => queueMicrotask(() => message.type !== 'pong' && host.receive(message)),
      adviseOnce(({ message }) => log.warn({ route: name }, `route ${name}: ${message}`)),
    )
    const host: RouteHost = new RouteHost({
      name,
      settings,
      deadlines: clock,
      post: message => queueMicrotask(() => receive(message)),
      onTimeout() {},
    })
    return { host, hash: hashOfDefinition(settings), isOpen: true }
  })
  return {
    served: () => served,
    problems: () => [],
    isLoading: () => false,
    whenIdle: () => Promise.all(served.map(({ host }) => host.whenIdle())),
    async close() {
      served = served.map(route => ({ ...route, isOpen: false }))
      for (const { host } of served) host.failAll(new GlynError('SHUTTING_DOWN', 'the node is stopping'))
    },
  }
}
