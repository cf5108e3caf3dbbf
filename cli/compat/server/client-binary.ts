// Provides the compiled client. A package has it in `lib/`, under a name that survives upgrades, and
// a checkout compiles it. Like the recorder, it is static and needs no C library.

import { existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { machine } from 'node:os'
import { fileURLToPath } from 'node:url'
import { compileProgram, compilerFlags } from '../../../node/system/compile-library.ts'
import { messageOf } from '../../../node/system/failure.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { ok, refuse, type Outcome } from '../../../protocol/base/outcome.ts'

interface Binary {
  readonly path: string
  /** The path without the machine type, because machines of several types may share the wrappers. */
  readonly prefix: string
}

const root = fileURLToPath(new URL('../../../', import.meta.url))
export const clientName = `client-${machine()}`

/** The file of a package may be missing, or appear with an upgrade. */
export function clientBinary(): Outcome<Binary, { readonly detail: string }> {
  const sources = `${root}cli/compat/server/client/`
  if (!existsSync(sources)) return ok(binaryAt(`${root}lib/client-`))
  try {
    const files = readdirSync(sources)
      .toSorted()
      .map((name) => sources + name)
    const text = [...files, `${root}node/host/lookups/recorder/system.h`].map((path) =>
      readFileSync(path, 'utf8'),
    )
    const binary = binaryAt(
      `${root}.cache/${sha256Hex([...compilerFlags, ...text].join()).slice(0, 12)}-client-`,
    )
    if (existsSync(binary.path)) return ok(binary)
    mkdirSync(`${root}.cache`, { recursive: true })
    compileProgram({ source: `${sources}main.c`, target: binary.path, neededBy: 'the client' })
    return ok(binary)
  } catch (error) {
    return refuse({ detail: `the batch commands are slower: ${messageOf(error)}` })
  }
}

function binaryAt(prefix: string): Binary {
  return { path: prefix + machine(), prefix }
}
