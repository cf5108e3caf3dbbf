// Acquires the lock of the given directory, prints a confirmation, and holds the lock until it is
// terminated. Optionally, it first waits for a line on standard input, so that several can start
// simultaneously.

import { acquireLock } from '../../../../node/site/lock.ts'
import { messageOf } from '../../../../node/system/failure.ts'

const [directory = '', when] = process.argv.slice(2)

function take(): void {
  try {
    acquireLock(directory)
    process.stdout.write('locked\n')
    setInterval(() => {}, 1_000_000)
  } catch (error) {
    process.stdout.write(`refused: ${messageOf(error)}\n`)
    process.exit(3)
  }
}

if (when === 'wait') {
  process.stdout.write('ready\n')
  process.stdin.once('data', take)
} else take()
