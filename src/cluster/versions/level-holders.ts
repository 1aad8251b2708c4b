// The members that keep the cluster level from rising, so that an upgrade can still be rolled back.
import { levelOf } from '../../core/level.ts'
import { type ClusterNode, type ClusterState, members } from '../cluster-state.ts'

/** The first level whose releases have `--hold-level`. A member that was downgraded below it may keep the field in its record. */
const holdingLevel = 6

/** Returns the members that run with `--hold-level`. */
export const levelHolders = (state: ClusterState): readonly ClusterNode[] =>
  members(state).filter(node => node.holdsLevel === true && levelOf(node) >= holdingLevel)
