// Installs the AWS SDK as users do, and keeps it away from the credentials, the settings and the metadata service of this machine.
import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { credentials } from './start-seaweedfs.ts'

/** Makes `folder` the working directory, because glyn-node looks for the SDK there. The SDK's profiles are in `aws-config` in it. */
export function installS3Client(
  folder: string,
  packages: readonly string[] = ['@aws-sdk/client-s3@3'],
): void {
  for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) delete process.env[name]
  Object.assign(process.env, {
    AWS_EC2_METADATA_DISABLED: 'true',
    AWS_ACCESS_KEY_ID: credentials.accessKey,
    AWS_SECRET_ACCESS_KEY: credentials.secretKey,
    AWS_CONFIG_FILE: join(folder, 'aws-config'),
    AWS_SHARED_CREDENTIALS_FILE: join(folder, 'aws-credentials'),
  })
  process.chdir(folder)
  writeFileSync(join(folder, 'package.json'), '{ "private": true }')
  execFileSync('npm', ['install', '--no-audit', '--no-fund', ...packages], {
    stdio: ['ignore', 'ignore', 'inherit'],
  })
}
