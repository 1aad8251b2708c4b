// Progress bars. They are shown only on a terminal.
import { SingleBar } from 'cli-progress'
import type { Io } from '../io.ts'

export interface ProgressBar {
  update(done: number, total: number, note: string): void
  stop(): void
}

/** Creates a bar that draws on stderr. Returns null if stderr is no terminal. */
export function createTerminalBar(io: Io, format: string): SingleBar | null {
  if (io.stderr.isTTY !== true) return null
  return new SingleBar({ format, stream: io.stderr, hideCursor: true, clearOnComplete: true })
}

/** Creates a bar for work of known size. */
export function createProgressBar(io: Io, what: string): ProgressBar {
  const bar = createTerminalBar(io, `${what} {bar} {percentage} % | {note} | {duration_formatted}`)
  if (bar === null) return { update() {}, stop() {} }
  let isStarted = false
  return {
    update(done, total, note) {
      if (isStarted) bar.setTotal(Math.max(1, total))
      else bar.start(Math.max(1, total), 0, { note })
      isStarted = true
      bar.update(Math.min(done, total), { note })
    },
    stop: () => bar.stop(),
  }
}
