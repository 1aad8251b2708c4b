// Describes the failed answers of a query, for the CLI and the dashboard.
import type { FailedAnswer } from '../../readers/query/query.ts'

export const describeFailedAnswer = ({ question, failures, lastError }: FailedAnswer): string =>
  `the answer to ${question} has failed ${failures === 1 ? 'once' : `${failures.toLocaleString('en')} times`}: ${lastError.message}`
