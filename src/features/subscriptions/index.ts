// Subscriptions: streams of committed events from any position, for the library, HTTP and exports.
export { createSubscriptionsApi, type SubscriptionsApi } from './subscriptions-api.ts'
