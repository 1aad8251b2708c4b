// This aggregate is the same in both releases.
export { default, type Plan } from '../../config/aggregates/subscription.ts'
