// This query is the same in both releases.
export { default } from '../../config/queries/invoices.ts'
