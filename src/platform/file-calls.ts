// Tells whether a file system call is in progress. One that hangs keeps the process from exiting, even from a worker thread.
import type { Worker } from 'node:worker_threads'

const workers = new Set<Worker>()

/** Counts a worker as a file system call until it exits. Node.js reports only the calls of the current thread. */
export function countAsFileCall(worker: Worker): void {
  workers.add(worker)
  worker.once('exit', () => workers.delete(worker))
}

export const isFileCall = (worker: Worker): boolean => workers.has(worker)

export const hasFileCall = (): boolean =>
  workers.size > 0 || process.getActiveResourcesInfo().some(name => /^(FSReq|CloseReq)/.test(name))
