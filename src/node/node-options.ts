// The options of a node are defined in src/options.
export { type CompleteNodeOptions, nodeDefaults } from '../options/node-defaults.ts'
export type { HttpOptions, NodeOptions } from '../options/node-options.ts'
