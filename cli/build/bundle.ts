// Compiles the program into JavaScript: one file for each of its processes, and more for what they
// share. Compiled, it starts in a third of the time that the thousand source files take. `npm pack`
// and an installation from git do this; a checkout runs its sources. The folder that is written has
// the shape of an installed package:
//
//   cli/gridnode, cli/demo/job/   as they are
//   lib/                          the program, and the licences of the libraries in it
//   node/console/page/            what the web console has beside its script
//   cli/compat/drmaa/             the source of a library that is compiled where it is used
//
// Native packages are not bundled. They are in `node_modules` of the folder, or of one above it.

import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, join, relative } from 'node:path'
import { build, type Plugin } from 'esbuild'
import { licensesOf } from './bundle-licenses.ts'

const native = ['classic-level', 'sodium-native']
const pageFiles = ['html', 'css'].map((kind) => `node/console/page/console-page.${kind}`)
const copied = [
  'cli/gridnode',
  'cli/demo/job',
  'package.json',
  ...pageFiles,
  'node/console/page/icon.svg',
  'cli/compat/drmaa/libdrmaa.c',
  'cli/compat/drmaa/session.h',
]

/** Processes and threads that the program starts by their file. */
const companions = [
  'node/scheduler/processes/starter-process.ts',
  'node/staging/small-files-worker.ts',
  'cli/verify/signature-worker.ts',
]

/** Some bundled libraries still call `require`. */
const banner = [
  "import { createRequire as requireFrom } from 'node:module'",
  'const require = requireFrom(import.meta.url)',
  "const programRoot = new URL('../', import.meta.url)",
].join('\n')

/** @param entry what `lib/` has beside the companions; tests have programs of their own */
export async function bundleProgram(
  root: string,
  folder: string,
  entry = 'cli/main.ts',
): Promise<void> {
  rmSync(join(folder, 'lib'), { recursive: true, force: true })
  const { metafile } = await build({
    metafile: true,
    absWorkingDir: root,
    entryPoints: [entry, ...companions],
    outdir: join(folder, 'lib'),
    entryNames: '[name]',
    chunkNames: '[name]-[hash]',
    bundle: true,
    splitting: true,
    format: 'esm',
    platform: 'node',
    target: 'node22',
    legalComments: 'none',
    external: native,
    banner: { js: banner },
    plugins: [filesBesideTheSource(root)],
    logLevel: 'warning',
  })
  const { buildPage } = await import('../../node/console/page-build.ts')
  const page = buildPage(root)
  writeFileSync(join(folder, 'lib/console-page.json'), JSON.stringify(page.scripts))
  const inputs = [...Object.keys(metafile.inputs), ...page.inputs]
  writeFileSync(join(folder, 'lib/LICENCES.txt'), licensesOf(root, inputs))
  if (folder === root) return
  for (const path of copied) cpSync(join(root, path), join(folder, path), { recursive: true })
}

/**
 * A source file finds other files relative to its own place, which is another one after bundling.
 */
function filesBesideTheSource(root: string): Plugin {
  return {
    name: 'files beside the source',
    setup(bundle) {
      bundle.onLoad({ filter: /\/(cli|node)\/.*\.ts$/ }, ({ path }) => {
        if (path.includes('/node_modules/')) return undefined
        const contents = readFileSync(path, 'utf8')
          .replaceAll(
            /new URL\('([^']+)\.ts', import\.meta\.url\)/g,
            (_, name: string) => `new URL('lib/${basename(name)}.js', programRoot)`,
          )
          .replaceAll(
            /new URL\('([^']+)', import\.meta\.url\)/g,
            (_, name: string) =>
              `new URL('${relative(root, join(path, '..'))}/${name}', programRoot)`,
          )
        return { contents, loader: 'ts' }
      })
    },
  }
}

if (import.meta.main) {
  const root = join(import.meta.dirname, '../..')
  await bundleProgram(root, root)
}
