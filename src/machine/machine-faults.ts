// The words and the remedy for each fault of the machine, so that no message blames it on the application. The CLI, the
// log and `status` all use this table. `core/failures/faults.ts` recognises the faults.
import type { ErrorCode } from '../core/errors.ts'
import { faultOf, type MachineFaultName } from '../core/failures/faults.ts'

export interface MachineFault {
  readonly cause: string
  readonly remedy: string
  /** The code for an error that has none. */
  readonly code: ErrorCode
}

export const machineFaults = {
  descriptors: {
    cause: 'too few file descriptors are left',
    remedy: 'raise the limit of open files (ulimit -n, LimitNOFILE), or open fewer connections',
    code: 'OVERLOADED',
  },
  threads: {
    cause: 'the system allows no more threads',
    remedy: "raise the limit of threads (ulimit -u, TasksMax, the container's pids limit)",
    code: 'OVERLOADED',
  },
  memory: {
    cause: 'too little memory is left',
    remedy: 'raise the memory limit of the container or service, or run fewer queries on this machine',
    code: 'OVERLOADED',
  },
  cpu: {
    cause: 'too little CPU time',
    remedy: 'raise the CPU limit of the container or service, or move other programs off its machine',
    code: 'OVERLOADED',
  },
  space: {
    cause: 'the disk is full',
    remedy: 'free some disk space or enlarge the disk',
    code: 'STORE_FULL',
  },
  readOnly: {
    cause: 'the volume is read-only',
    remedy: 'check the volume for errors (dmesg), and mount it writable',
    code: 'STORE_READ_ONLY',
  },
  vanished: {
    cause: 'its volume may not be mounted',
    remedy: 'mount the volume again, if there was one',
    code: 'EVENT_STORE_ERROR',
  },
  owner: {
    cause: 'is owned by another OS user',
    remedy: "give glyn-node's own files and folders to the user that runs it (chown -R)",
    code: 'STORE_READ_ONLY',
  },
} as const satisfies Record<MachineFaultName, MachineFault>

/** Returns undefined for any other cause, including one that only a later release knows. */
export const machineFaultNamed = (fault: unknown): MachineFault | undefined =>
  typeof fault === 'string' && Object.hasOwn(machineFaults, fault)
    ? machineFaults[fault as MachineFaultName]
    : undefined

/** Chooses the first step of an advice. `fix` is the step for an error that the machine has not caused. */
export const remedyOr = (fault: string | undefined, fix: string): string =>
  machineFaultNamed(fault)?.remedy ?? fix

/** Whether the process has run out of something. The same work may succeed later. */
export const isShortage = (error: unknown): boolean =>
  machineFaultNamed(faultOf(error))?.code === 'OVERLOADED'
