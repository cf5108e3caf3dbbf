// Compiles the scripts and the style sheet of the web console with esbuild. cli/build/bundle.ts
// stores the result in the package; a checkout compiles on the first request, in memory.

import { createRequire } from 'node:module'
import { basename } from 'node:path'
import type * as Esbuild from 'esbuild'
import { assert } from '../../protocol/base/assert.ts'

export interface PageScripts {
  /** The scripts and the style sheet by file name. All are served from one directory. */
  readonly texts: Readonly<Record<string, string>>
  /** The entry script, followed by the scripts that it imports statically. */
  readonly initial: readonly string[]
}

interface PageBuild {
  readonly scripts: PageScripts
  /** Paths of all compiled source files, relative to the checkout. */
  readonly inputs: readonly string[]
}

const entry = 'node/console/page/console-page.tsx'
const style = 'node/console/page/console-page.css'
const worker = 'node/console/page/accounting/verify-worker.ts'

/** @param root the root directory of the checkout */
export function buildPage(root: string): PageBuild {
  // esbuild emits one chunk for each set of pages that share a module. If every page imports the
  // entry script, all of its modules are in one chunk. The worker has no DOM and must not import it.
  const { outputFiles, metafile } = compile(root, { entryPoints: [entry, style], inject: [entry] })
  const workerBuild = compile(root, { entryPoints: [worker] })
  const first = Object.entries(metafile.outputs).find(([, { entryPoint }]) => entryPoint === entry)
  assert(first !== undefined, 'esbuild emits the entry script')
  // The loop also visits the paths that it adds.
  const initial = new Set([first[0]])
  for (const output of initial) {
    for (const { path, kind } of metafile.outputs[output]?.imports ?? []) {
      if (kind === 'import-statement') initial.add(path)
    }
  }
  return {
    scripts: {
      texts: Object.fromEntries(
        [...outputFiles, ...workerBuild.outputFiles].map(({ path, text }) => [
          basename(path),
          text,
        ]),
      ),
      initial: [...initial].map((path) => basename(path)),
    },
    inputs: Object.keys({ ...metafile.inputs, ...workerBuild.metafile.inputs }),
  }
}

function compile(
  root: string,
  options: { entryPoints: string[]; inject?: string[] },
): Esbuild.BuildResult<{ write: false; metafile: true }> {
  return loadEsbuild().buildSync({
    ...options,
    absWorkingDir: root,
    external: ['icon.svg'],
    alias: { 'node:crypto': './node/console/page/shared/node-crypto.ts' },
    outdir: 'lib',
    write: false,
    metafile: true,
    entryNames: '[name]',
    chunkNames: '[name]-[hash]',
    bundle: true,
    splitting: true,
    minify: true,
    format: 'esm',
    target: 'es2022',
    legalComments: 'none',
    logLevel: 'warning',
  })
}

/**
 * Loads esbuild on demand, because an installed package does not include it. By default
 * `buildSync` leaves a thread and a child process running; the variable disables both.
 */
function loadEsbuild(): typeof Esbuild {
  const previous = process.env['ESBUILD_WORKER_THREADS']
  process.env['ESBUILD_WORKER_THREADS'] = '0'
  try {
    return createRequire(import.meta.url)('esbuild') as typeof Esbuild
  } finally {
    if (previous === undefined) delete process.env['ESBUILD_WORKER_THREADS']
    else process.env['ESBUILD_WORKER_THREADS'] = previous
  }
}
