// Adds the routes of all members to `speed` and `flow`.
import type { Flow, FlowCall, FlowRoute, Speed } from '../../api/status/activity.ts'
import type { RunningRoutes } from '../../features/routes/index.ts'
import { type SampleNeeds, shareSamples } from './member-samples.ts'
import { addSpeeds, type OwnSpeed, type SamplingNeeds, sampleLastHour } from './speed.ts'

export interface RouteTrafficNeeds extends SampleNeeds, Omit<SamplingNeeds<never>, 'timings'> {
  /** Undefined if the node serves no routes. */
  readonly routes: Pick<RunningRoutes, 'health' | 'traffic'> | undefined
}

interface OwnRoutes {
  readonly served: readonly Pick<FlowRoute, 'name' | 'methods' | 'path'>[]
  readonly measured: readonly OwnSpeed<keyof RunningRoutes['traffic']>[]
}

interface Reports {
  speed(): Promise<Speed>
  flow(): Promise<Flow>
}

export function withRoutes(needs: RouteTrafficNeeds, reports: Reports): Reports {
  const { clock, closed, routes } = needs
  const lastHour = routes && sampleLastHour({ clock, closed, timings: routes.traffic })
  const gather = shareSamples<OwnRoutes>(needs, 'node.routes', () => [
    {
      served: routes?.health().routes.map(({ name, methods, path }) => ({ name, methods, path })) ?? [],
      measured: lastHour?.() ?? [],
    },
  ])
  return {
    async speed() {
      const [speed, { samples }] = await Promise.all([reports.speed(), gather()])
      return { ...speed, routes: requestsOf(samples) }
    },
    async flow() {
      const [flow, { samples }] = await Promise.all([reports.flow(), gather()])
      const served = new Map(samples.flatMap(each => each.served).map(route => [route.name, route]))
      const requests = requestsOf(samples)
      const calls = callsOf(samples, flow)
      const drawn = [...served.values()].map(route => ({
        ...route,
        failed: requests.find(({ name }) => name === route.path)?.failed ?? 0,
        calls: calls.get(route.name) ?? [],
      }))
      return { ...flow, routes: drawn.toSorted((a, b) => (a.name < b.name ? -1 : 1)) }
    },
  }
}

const measuredOf = (samples: readonly OwnRoutes[], wanted: keyof RunningRoutes['traffic']) =>
  addSpeeds(samples.flatMap(({ measured }) => measured.filter(({ kind }) => kind === wanted)))

const requestsOf = (samples: readonly OwnRoutes[]): NonNullable<Speed['routes']> =>
  measuredOf(samples, 'route').map(({ kind: _, ...item }) => item)

/** Returns the calls by the name of their route. */
function callsOf(samples: readonly OwnRoutes[], { boxes }: Flow): ReadonlyMap<string, readonly FlowCall[]> {
  const calls = new Map<string, readonly FlowCall[]>()
  for (const { name: key, perMinute } of measuredOf(samples, 'routeCall')) {
    // Only the route's name can contain a space.
    const [, route = '', method, target] = /^(.*) (\S+) (\S+)$/s.exec(key) ?? []
    const box = boxes.findIndex(
      ({ kind, name }) => kind === (method === 'query' ? 'query' : 'aggregate') && name === target,
    )
    const count = perMinute.reduce((sum, each) => sum + each, 0)
    if (box >= 0)
      calls.set(route, [...(calls.get(route) ?? []), { box, method: method as FlowCall['method'], count }])
  }
  return calls
}
