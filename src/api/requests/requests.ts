// The schemas of request bodies, by their names in the OpenAPI document. Operations only name them, so that clients need not load zod.
import { aggregateRequests } from './aggregate-requests.ts'
import { clusterRequests } from './cluster-requests.ts'
import { readerRequests } from './reader-requests.ts'

export const requests = { ...aggregateRequests, ...readerRequests, ...clusterRequests }

export type RequestName = keyof typeof requests
