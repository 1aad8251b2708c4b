// Event loop delay metrics. The sampler of the Prometheus client wakes the process 100 times a second, which costs more than
// everything else on an idle node.
import { createHistogram } from 'node:perf_hooks'
import { Gauge, type Registry } from '@prometheus-io/client'

/** An interval that disables a sampler of the Prometheus client. */
export const neverMs = 2 ** 31 - 1

/** Reports event loop delay under the metric names of the Prometheus client. */
export function createLoopDelays(registry: Registry): { note(delayMs: number): void; publish(): void } {
  const seen = createHistogram()
  const values: Readonly<Record<string, () => number>> = {
    min: () => seen.min,
    max: () => seen.max,
    mean: () => seen.mean,
    stddev: () => seen.stddev,
    p50: () => seen.percentile(50),
    p90: () => seen.percentile(90),
    p99: () => seen.percentile(99),
  }
  const gauges = Object.entries(values).map(([value, read]) => {
    const name = `nodejs_eventloop_lag_${value}_seconds`
    registry.removeSingleMetric(name)
    const help = `Event loop delay since the previous scrape (${value})`
    return { gauge: new Gauge({ name, help, registers: [registry] }), read }
  })
  return {
    note: delayMs => seen.record(Math.max(1, Math.round(delayMs * 1e6))),
    /** Sets the gauges from the samples since the last call. */
    publish() {
      if (seen.count === 0) return
      for (const { gauge, read } of gauges) gauge.set(read() / 1e9)
      seen.reset()
    },
  }
}
