// The bucket for users' files. The SDK reads its credentials, region and endpoint from the AWS_* variables.
import { createHash } from 'node:crypto'
import { S3Client } from '@aws-sdk/client-s3'

export const bucket = process.env['FILES_BUCKET'] ?? ''
if (bucket === '') throw new Error('Set FILES_BUCKET to the name of the bucket for files.')

export const s3 = new S3Client({
  forcePathStyle: process.env['AWS_ENDPOINT_URL'] !== undefined,
  // By default, the SDK would sign the checksum of an empty body into each upload URL.
  requestChecksumCalculation: 'WHEN_REQUIRED',
})

export const urlLifetimeSeconds = 300

/** All files of a person share this prefix. It is a hash, because a subject may contain slashes and dots. */
export const prefixOf = (subject: string): string => `${createHash('sha256').update(subject).digest('hex')}/`
