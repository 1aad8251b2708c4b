// Each user has one folder. `Sweep` is not listed, because it deletes all files.
import { defineUsers } from 'glyn-node'
import folder from './aggregates/folder.ts'

export default defineUsers({
  jwt: { issuer: 'https://login.example.org', audience: 'files' },
  may: ({ sub }, allow) => [allow.execute(folder, sub, ['GrantUpload']), allow.load(folder, sub)],
})
