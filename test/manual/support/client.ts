// Lets a test inspect a node of a project, at a fraction of the CPU time that a CLI call takes.
import { join } from 'node:path'
import type { Test } from 'tap'
import { type ControlClient, createControlClient } from '../../../src/client/control-client.ts'
import type { Project } from './project.ts'

export function clientOf(t: Test, project: Project, dataDirectory = 'data'): ControlClient {
  const client = createControlClient({ socketPath: join(project.folder, dataDirectory, 'control.sock') })
  t.teardown(() => client.close())
  return client
}
