// The keys of [scheduler] for the embedded executor.

import * as fields from './fields.ts'
import { key, optionalKey, type Machine } from './fields.ts'

const yearSeconds = 366 * 86_400
const tebibyte = 2 ** 40

export const walltimeMax = key(
  'Maximum walltime of a task. \'gridnode init\' sets it to "7d".',
  fields.seconds({ min: 1, max: yearSeconds }),
  '24h',
)

export function embeddedKeys(machine: Machine) {
  return {
    cores: key(
      'Number of cores available to jobs.',
      fields.integer({ min: 1, max: 65_536 }),
      machine.cores,
      {
        otherwise: 'all',
      },
    ),
    memory: key(
      'Amount of memory available to jobs.',
      fields.bytes({ min: 2 ** 20, max: 1_024 * tebibyte }),
      sizeText(machine.memoryBytes),
      { otherwise: 'three quarters of physical memory' },
    ),
    walltime_max: walltimeMax,
    sandbox: key(
      'Isolation of tasks from this machine. "bubblewrap": a task sees only its own directory, a ' +
        'private /tmp, sandbox_paths and, read-only, /usr, /etc, /opt and common software ' +
        'directories such as /apps and /cvmfs. A guest also has a network of its own. "auto": use ' +
        'bubblewrap if it works on this machine. "none": a task can access everything that its ' +
        'account can.',
      fields.word('auto', 'bubblewrap', 'none'),
      'auto',
    ),
    sandbox_paths: key(
      'Additional paths for sandboxed tasks, including guests: directories and files to read, ' +
        'such as software installed in /home, sockets to connect to, and devices in /dev.',
      fields.absolutePaths(),
      [],
      { example: '["/home/software"]' },
    ),
    sandbox_network: key(
      'Whether sandboxed tasks may connect to other machines. Guests also need slirp4netns on ' +
        "this machine, and never reach its loopback. The jobs of this site's users share its network.",
      fields.flag(),
      true,
    ),
    processes_max: key(
      'Maximum number of processes and threads per task.',
      fields.integer({ min: 64, max: 4_194_304 }),
      10_000,
    ),
    open_files_max: key(
      'Maximum number of open files per process.',
      fields.integer({ min: 64, max: 2 ** 30 }),
      65_536,
    ),
    file_max: optionalKey(
      'Maximum size of a file written by a task.',
      fields.bytes({ min: 2 ** 20, max: 1_024 * tebibyte }),
      { otherwise: 'half of the disk size', example: '"100GiB"' },
    ),
  }
}

/** Formats a size exactly: in MiB if possible, otherwise in bytes. */
function sizeText(bytes: number): string {
  return bytes % 2 ** 20 === 0 ? `${bytes / 2 ** 20}MiB` : `${bytes}B`
}
