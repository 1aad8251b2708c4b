// The members that keep the cluster level from rising, so that an upgrade can still be rolled back.
import { type ClusterNode, type ClusterState, members } from '../cluster-state.ts'

/** Returns the members that run with `--hold-level`. */
export const levelHolders = (state: ClusterState): readonly ClusterNode[] =>
  members(state).filter(node => node.holdsLevel === true)
