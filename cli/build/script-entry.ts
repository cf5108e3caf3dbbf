// Entry point of `gridnode compat` and `gridnode submit` in the compiled program, as lib/compat.cjs
// and lib/submit.cjs. A workflow manager starts thousands of them, so each runs as one cached script
// instead of a hundred modules. A command with few modules, such as `status`, would become slower.

import { getCompileCacheDir } from 'node:module'
import { basename, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { crc32 } from 'node:zlib'
import { evaluateCached } from './cached-script.ts'

type Program = (require: (name: string) => unknown, programRoot: URL) => void

const name = basename(__filename, '.cjs')
const script = join(__dirname, `${name}-script.js`)
// Each command has its own cache, so that `squeue` does not load the code of `sbatch`.
const command = name === 'compat' ? process.argv[process.argv.indexOf('--as') + 1] : ''
const directory = getCompileCacheDir()
const cacheFile = directory && join(directory, `${name}-${crc32(`${script} ${command}`)}`)
const program = evaluateCached(script, cacheFile) as Program
// `require` would evaluate all lazy exports of a built-in module.
program((id) => process.getBuiltinModule(id) ?? require(id), pathToFileURL(join(__dirname, '../')))
