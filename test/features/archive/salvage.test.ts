// A coarse sweep of damage over an archive. salvage.long.ts runs a fine one.
import t from 'tap'
import { sweepDamage } from './salvage-sweep.ts'

t.test('a flipped bit or a zeroed stretch at any offset', t => sweepDamage(t, 67))
