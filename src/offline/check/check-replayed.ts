// Names the definitions whose replayed code draws secure random values, some of which release 0.13.0 let through.
import { replayedUses } from '../../core/code/replayed.ts'
import { type CheckName, finding, type ReleaseFinding, type Subject } from './finding.ts'

/** Runs a check that replays the subject's code, and adds what that code has used. */
export async function withReplayedUses(
  check: CheckName,
  subject: Subject,
  replay: () => Promise<readonly ReleaseFinding[]>,
): Promise<readonly ReleaseFinding[]> {
  const before = replayedUses.refusals
  const findings = await replay()
  const code = `${subject.kind === 'query' ? '`handle`' : '`apply`'} or an upcaster`
  // Both releases fail at such an event, so the check itself takes it for an old fault.
  if (replayedUses.refusals > before) {
    const text = `${code} draws secure random values, which a replay cannot repeat`
    const remedy =
      "Make the value in the aggregate's `handle`, and store it in the event. For old events, derive it from their data."
    return [...findings, finding('failed', check, subject, text, remedy)]
  }
  return findings
}
