// A fine sweep of damage over an archive.
import t from 'tap'
import { sweepDamage } from './salvage-sweep.ts'

t.test('a flipped bit or a zeroed stretch at any offset', t => sweepDamage(t, 23))
