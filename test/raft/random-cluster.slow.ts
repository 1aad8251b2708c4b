// A few seeded runs of a Raft group under faults.
import t from 'tap'
import { checkRandomClusters } from './check-random-clusters.ts'

checkRandomClusters(t, 60)
