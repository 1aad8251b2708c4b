// The example bank from the config folder, with its imports of `glyn-node` resolved to this checkout.
import { installPluginResolution } from '../../src/plugin/resolve-hook.ts'

installPluginResolution()
export const { default: bankAccount } = await import('../../config/aggregates/bank-account.ts')
export const { default: balance } = await import('../../config/queries/balance.ts')
