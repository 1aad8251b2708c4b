// The versions of the peers' packages, for the report.
import manifest from './package.json' with { type: 'json' }

export const versionOf = (name: keyof typeof manifest.dependencies): string => manifest.dependencies[name]
