// [MISS-1] Provides the compiled recorder. A package has it in `lib/`. A checkout, or a package that
// was built for another architecture, compiles it. It is static, and needs no C library.

import { mkdir, mkdtempDisposable, readdir, readFile, rename, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { ok, refuse, type Outcome } from '../../../protocol/base/outcome.ts'
import { run } from '../../scheduler/processes/exec.ts'
import { compilerFlags } from '../../system/compile-library.ts'
import { ignoring, messageOf } from '../../system/failure.ts'

interface Binary {
  /** The file name, which identifies the architecture and the sources. */
  readonly name: string
  readonly bytes: Buffer
}

const root = fileURLToPath(new URL('../../../', import.meta.url))
const sources = fileURLToPath(new URL('./recorder/', import.meta.url))
const compileMsMax = 300_000

let loaded: Promise<Outcome<Binary, { readonly detail: string }>> | undefined

export function recorderBinary(): NonNullable<typeof loaded> {
  loaded ??= load().then(ok, (error: unknown) =>
    refuse({ detail: `cannot compile the recorder with cc: ${messageOf(error)}` }),
  )
  return loaded
}

async function load(): Promise<Binary> {
  let text = compilerFlags.join()
  for (const file of (await readdir(sources)).toSorted())
    text += await readFile(join(sources, file), 'utf8')
  const name = `recorder-${process.arch}-${sha256Hex(text).slice(0, 12)}`
  const cache = join(root, '.cache')
  for (const directory of [join(root, 'lib'), cache]) {
    const bytes = await readFile(join(directory, name)).catch(ignoring('ENOENT', 'EACCES'))
    if (bytes?.length) return { name, bytes }
  }
  await using scratch = await mkdtempDisposable(join(tmpdir(), 'gridnode-recorder-'))
  const output = join(scratch.path, name)
  const command = ['cc', ...compilerFlags, '-o', output, join(sources, 'main.c'), '-lgcc']
  const { code, stderr } = await run(command, { timeoutMs: compileMsMax })
  if (code !== 0) throw new Error(stderr.trim().slice(0, 500))
  const [bytes, part] = [await readFile(output), join(cache, basename(scratch.path))]
  await mkdir(cache, { recursive: true })
    .then(() => writeFile(part, bytes))
    .then(() => rename(part, join(cache, name)))
    .catch(ignoring('EACCES', 'EPERM', 'EROFS', 'ENOENT', 'ENOSPC'))
  return { name, bytes }
}
