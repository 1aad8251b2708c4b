// Progress while a backup or an archive is read: a bar on a terminal, and a line every few seconds in logs and before the first entry.
import type { BackupHeader } from '../../features/backup/backup-contents.ts'
import { realTimers, repeat, type Timers } from '../../time/waiting.ts'
import { type Io, onTerminal } from '../io.ts'
import { createProgressBar } from '../output/progress-bar.ts'
import { entriesIn } from './entries-in.ts'

const lineEveryMs = 5000

export interface ReadProgress {
  onPhase(phase: string): void
  onProgress(header: BackupHeader, entries: number): void
  /** Reports other work of known size, and starts a new phase if its name has changed. */
  onCount(phase: string, done: number, total: number): void
  onDownload(bytes: number): void
  /** Prints a warning at once, such as a retry. */
  warn(message: string): void
  stop(): void
}

/** Everything goes to stderr. With `isJson`, each line is a JSON object, as errors are. */
export function createReadProgress(
  io: Io,
  what: string,
  {
    isJson = false,
    timers = realTimers,
  }: { readonly isJson?: boolean | undefined; readonly timers?: Timers } = {},
): ReadProgress {
  let bar = createProgressBar(io, what)
  let phase = 'starting'
  let entries: { readonly done: number; readonly total: number } | null = null
  let downloadedBytes = 0

  function print(text: string, json: object): void {
    bar.stop()
    bar = createProgressBar(io, what)
    io.stderr.write(onTerminal(`${isJson ? JSON.stringify(json) : text}\n`))
  }

  const cancel = repeat(timers, lineEveryMs, () => {
    if (entries !== null && io.stderr.isTTY === true) return
    const parts = [
      phase,
      ...(entries === null ? [] : [`${entries.done} of ${entries.total} entries`]),
      ...(downloadedBytes === 0 ? [] : [`${(downloadedBytes / 1024 ** 2).toFixed(1)} MiB read`]),
    ]
    print(`${what}: ${parts.join(', ')}`, { progress: { phase, entries, downloadedBytes } })
  })

  function onPhase(next: string): void {
    bar.stop()
    bar = createProgressBar(io, what)
    phase = next
    entries = null
  }

  return {
    onPhase,
    onCount(next, done, total) {
      if (next !== phase) onPhase(next)
      entries = { done, total }
      bar.update(done, total, phase)
    },
    onProgress(header, done) {
      entries = { done, total: entriesIn(header) }
      bar.update(done, entries.total, `${done} entries`)
    },
    onDownload(bytes) {
      downloadedBytes += bytes
    },
    warn: message => print(`warning: ${message}`, { warning: message }),
    stop() {
      cancel()
      bar.stop()
    },
  }
}
