// Entry point of `gridnode compat` in the compiled program, as lib/compat.cjs. A workflow manager
// starts thousands of batch commands, so they run as one cached script instead of a hundred modules.

import { getCompileCacheDir } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { crc32 } from 'node:zlib'
import { evaluateCached } from './cached-script.ts'

type Program = (require: (name: string) => unknown, programRoot: URL) => void

const script = join(__dirname, 'compat-script.js')
// Each command has its own cache, so that `squeue` does not load the code of `sbatch`.
const command = process.argv[process.argv.indexOf('--as') + 1]
const directory = getCompileCacheDir()
const cacheFile = directory && join(directory, `compat-${crc32(`${script} ${command}`)}`)
const program = evaluateCached(script, cacheFile) as Program
// `require` would evaluate all lazy exports of a built-in module.
program(
  (name) => process.getBuiltinModule(name) ?? require(name),
  pathToFileURL(join(__dirname, '../')),
)
