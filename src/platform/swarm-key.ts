// A re-export of the cluster secret functions for the command line, which may not import the mesh adapters.
export { createSwarmKey, parseSwarmKey } from '../mesh/libp2p/swarm-key.ts'
