// A stamp clock for tests of parts that need none.
import type { StampClock } from '../../src/time/stamp-clock.ts'

export const noStamps: StampClock = { reading: () => 0, next: () => undefined, observe() {}, onJump() {} }
