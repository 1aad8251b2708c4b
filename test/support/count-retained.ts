// Checks that short-lived objects can be garbage-collected.
import { collectGarbage } from './collect-garbage.ts'

const attemptsMax = 20

/** Runs the action `times` times. Resolves with the number of its results that are still reachable. */
export async function countRetained(times: number, action: () => Promise<object>): Promise<number> {
  const references: WeakRef<object>[] = []
  for (let time = 0; time < times; time += 1) references.push(new WeakRef(await action()))
  const held = (): number => references.filter(one => one.deref() !== undefined).length
  for (let attempt = 0; attempt < attemptsMax; attempt += 1) {
    // A dereferenced WeakRef keeps its target alive until the end of the current job.
    await new Promise(resolve => setImmediate(resolve))
    collectGarbage()
    await new Promise(resolve => setImmediate(resolve))
    if (held() === 0) return 0
  }
  return held()
}
