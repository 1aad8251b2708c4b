// Load patterns and their statistics: a closed loop with a fixed number of callers, and a fixed rate.

export interface Measurement {
  readonly inFlight: number
  readonly seconds: number
  readonly count: number
  readonly perSecond: number
  readonly p50Ms: number
  readonly p99Ms: number
}

export interface MeasureOptions {
  readonly inFlight: number
  /** Requests in this initial period are not counted. */
  readonly warmUpMs: number
  readonly durationMs: number
  /** Resolves when the command with this number (0, 1, 2 …) is acknowledged. A rejection ends the measurement. */
  readonly send: (number: number) => Promise<unknown>
}

/** Rejects with the first failure of `send`, after all callers have stopped. */
export async function measure({
  inFlight,
  warmUpMs,
  durationMs,
  send,
}: MeasureOptions): Promise<Measurement> {
  const startsAt = performance.now() + warmUpMs
  const endsAt = startsAt + durationMs
  const latencies: number[] = []
  let next = 0
  let lastAnswer = startsAt
  let failure: { readonly reason: unknown } | undefined
  const caller = async (): Promise<void> => {
    while (failure === undefined) {
      const sentAt = performance.now()
      if (sentAt >= endsAt) return
      try {
        await send(next++)
      } catch (reason) {
        failure ??= { reason }
        return
      }
      const answeredAt = performance.now()
      // A request counts if it was sent during the measurement, however late its response arrives.
      if (sentAt < startsAt) continue
      latencies.push(answeredAt - sentAt)
      lastAnswer = answeredAt
    }
  }
  await Promise.all(Array.from({ length: inFlight }, caller))
  if (failure !== undefined) throw failure.reason
  return summarize(inFlight, latencies, lastAnswer - startsAt)
}

const burstMs = 20

/** Sends commands at this rate, or as fast as the machine allows if that is slower. */
export async function atRate(options: {
  readonly perSecond: number
  readonly durationMs: number
  readonly send: (number: number) => Promise<void>
}): Promise<{ readonly sent: number; readonly seconds: number }> {
  const beganMs = performance.now()
  let sent = 0
  for (;;) {
    const elapsedMs = performance.now() - beganMs
    if (elapsedMs >= options.durationMs) break
    const due = Math.floor((elapsedMs * options.perSecond) / 1000) - sent
    await Promise.all(Array.from({ length: due }, (_, index) => options.send(sent + index)))
    sent += due
    await new Promise(resolve => setTimeout(resolve, burstMs))
  }
  return { sent, seconds: (performance.now() - beganMs) / 1000 }
}

/** Sorts `latencies` in place. */
export function summarize(inFlight: number, latencies: number[], elapsedMs: number): Measurement {
  latencies.sort((a, b) => a - b)
  const seconds = elapsedMs / 1000
  return {
    inFlight,
    seconds,
    count: latencies.length,
    perSecond: latencies.length / seconds,
    p50Ms: percentile(latencies, 0.5),
    p99Ms: percentile(latencies, 0.99),
  }
}

/** Returns the nearest-rank percentile, or NaN for an empty list. */
export function percentile(sorted: readonly number[], share: number): number {
  return sorted[Math.max(0, Math.ceil(sorted.length * share) - 1)] ?? Number.NaN
}
