// Recognises the faults of the machine, so that no message blames them on the application. The CLI, the log, the plugin
// threads and `status` all use this table. It matches text, because an error crosses threads and nodes as its message.
import { type ErrorCode, fullMessage } from '../core/errors.ts'

export interface MachineFault {
  /** Our words for the fault. A message that contains them is recognised. */
  readonly cause: string
  /** The words of Node.js and SQLite for it. */
  readonly symptom?: RegExp
  readonly remedy: string
  /** The code for an error that has none. */
  readonly code: ErrorCode
}

export const machineFaults = {
  descriptors: {
    cause: 'too few file descriptors are left',
    symptom: /\bE[MN]FILE\b|: too many open files\.|Unknown system error 24\b/,
    remedy: 'raise the limit of open files (ulimit -n, LimitNOFILE), or open fewer connections',
    code: 'OVERLOADED',
  },
  threads: {
    cause: 'the system allows no more threads',
    symptom: /\bspawn .*EAGAIN\b/,
    remedy: "raise the limit of threads (ulimit -u, TasksMax, the container's pids limit)",
    code: 'OVERLOADED',
  },
  memory: {
    cause: 'too little memory is left',
    symptom: /\b(ENOMEM|SQLITE_NOMEM):/,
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
    // ENOSPC alone may also mean that there are too many file watchers.
    symptom: /\bENOSPC: no space|\bEDQUOT:|database or disk is full/,
    remedy: 'free some disk space or enlarge the disk',
    code: 'STORE_FULL',
  },
  readOnly: {
    cause: 'the volume is read-only',
    symptom: /\bEROFS\b/,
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
} as const satisfies Record<string, MachineFault>

/** Whether the process has run out of something. The same work may succeed later. */
export const isShortage = (error: unknown): boolean =>
  machineFaultOf(fullMessage(error))?.code === 'OVERLOADED'

export const machineFaultOf = (text: string): MachineFault | undefined =>
  Object.values<MachineFault>(machineFaults).find(
    ({ cause, symptom }) => text.includes(cause) || symptom?.test(text),
  )
