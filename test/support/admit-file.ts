// Decides in a test process whether the next file starts, and records the decision for the runner.
import { appendFileSync, readFileSync } from 'node:fs'
import { readTimes } from './file-times.ts'
import { expectedSeconds, readRecordedTimes } from './recorded-times.ts'

type Admission = 'started' | 'skipped'

/** A file starts unless the runner has a deadline that the file would miss on this machine. */
export function admitFile(file: string): boolean {
  const { ADMISSIONS: admissions, TESTS_DEADLINE_MS: deadlineMs, TIME_RECORDS: records } = process.env
  if (admissions === undefined || records === undefined) throw new Error('Only run-tests.ts admits files.')
  const fits = deadlineMs === undefined || Date.now() + expectedMs(file, records) <= Number(deadlineMs)
  const admission: Admission = fits ? 'started' : 'skipped'
  appendFileSync(admissions, `${JSON.stringify([file, admission])}\n`)
  return fits
}

/** A file is missing from the result if its process ended before the file's turn. */
export function readAdmissions(admissions: string): Map<string, Admission> {
  const lines = readFileSync(admissions, 'utf8').split('\n').slice(0, -1)
  return new Map(lines.map(line => JSON.parse(line)))
}

/**
 * Scales the recorded CPU time of a file by the wall time that the finished files have needed for theirs. The wall time
 * includes waits for a core, so the scale also reflects a machine with fewer cores or with other work.
 */
export function expectedMs(file: string, records: string, times = readRecordedTimes()): number {
  const finished = readTimes(records).filter(({ file }) => file in times)
  const recorded = finished.reduce((sum, { file }) => sum + expectedSeconds(file, times), 0)
  const measured = finished.reduce((sum, { wallSeconds }) => sum + wallSeconds, 0)
  return 1000 * expectedSeconds(file, times) * (recorded === 0 ? 1 : measured / recorded)
}
