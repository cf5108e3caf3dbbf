// Compiles the program to JavaScript: one file per process, plus shared chunks. The compiled
// program starts three times faster than the sources. `npm pack` and installation from git run this
// step; a checkout runs the sources. The output has the layout of an installed package:
//
//   cli/gridnode, cli/demo/job/   copied unchanged
//   cli/topics/                   the help topics
//   lib/                          the program, its parts in C, and the libraries' licenses
//   node/console/page/            static files of the web console
//   cli/compat/drmaa/             source of a library that is compiled on the target
//
// The programs that `readProgram` reads become strings in lib/.
// Native packages are not bundled. They are loaded from the nearest `node_modules`.

import { cpSync, globSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { machine } from 'node:os'
import { basename, join, relative } from 'node:path'
import { pathToFileURL } from 'node:url'
import { build, type Plugin } from 'esbuild'
import { machines } from '../../node/system/c-programs.ts'
import { readProgram } from '../../node/system/program-file.ts'
import { collectPrograms, requirePrograms, writePrograms } from '../base/carried-programs.ts'
import { optimizeImports } from './bundle-imports.ts'
import { licensesOf } from './bundle-licenses.ts'
import { runBuild } from './run-tool.ts'

const mainEntry = 'cli/main.ts'
/** The commands that the launcher runs as cached scripts. */
const scripts = ['compat', 'submit']
const native = ['classic-level', 'sodium-native']
const copied = [
  'cli/gridnode',
  'cli/demo/job',
  'cli/topics/*.md',
  'package.json',
  'node/console/page/console-page.html',
  'node/console/page/icon.svg',
  'cli/compat/drmaa/libdrmaa.c',
  'cli/compat/drmaa/session.h',
  'node/overflow/setup/hook.c',
  'node/host/lookups/recorder',
]

const common = {
  bundle: true,
  platform: 'node',
  target: 'node26',
  legalComments: 'none',
  logLevel: 'warning',
} as const

/** Runs before the program is parsed, so it uses only syntax that every Node knows. */
const nodeCheck = `if (parseInt(process.versions.node) < 26) {
  console.error('gridnode: Node.js 26 or later is required, but %s is %s.', process.execPath, process.version)
  process.exit(1)
}`

/** Entry points of the child processes and worker threads. */
const companions = [
  'node/scheduler/processes/starter-process.ts',
  'node/home/software/packer-process.ts',
  'node/staging/small-files-worker.ts',
  'node/net/transfer/striped-worker.ts',
  'cli/verify/signature-worker.ts',
]

/** Some bundled libraries still call `require`. */
const constants = {
  require: "process.getBuiltinModule('node:module').createRequire(import.meta.url)",
  programRoot: "new URL('../', import.meta.url)",
}

/** `import` evaluates all exports of node:crypto, which loads Web Crypto and slows every command. */
const lazyCrypto: Plugin = {
  name: 'lazy-crypto',
  setup(bundler) {
    bundler.onResolve({ filter: /^node:crypto$/ }, ({ path }) => ({ path, namespace: 'builtin' }))
    bundler.onLoad({ filter: /^/, namespace: 'builtin' }, () => ({
      contents: "module.exports = process.getBuiltinModule('node:crypto')",
    }))
  },
}

/**
 * @param entry the main entry point; tests supply their own
 * @param programs by default, those that can be compiled for this machine
 */
export async function bundleProgram(
  root: string,
  directory: string,
  entry = mainEntry,
  programs = collectPrograms(process.platform === 'linux' ? [machine()] : []),
): Promise<void> {
  rmSync(join(directory, 'lib'), { recursive: true, force: true })
  const { metafile } = await build({
    ...common,
    metafile: true,
    absWorkingDir: root,
    entryPoints: [entry === mainEntry ? { in: entry, out: 'program' } : entry, ...companions],
    define: entry === mainEntry ? { 'import.meta.main': 'true' } : {},
    outdir: join(directory, 'lib'),
    entryNames: '[name]',
    chunkNames: '[name]-[hash]',
    splitting: true,
    format: 'esm',
    external: native,
    plugins: [sourceRelativePaths(root), lazyCrypto],
  })
  optimizeImports(join(directory, 'lib'), constants)
  if (entry === mainEntry) {
    writeFileSync(join(directory, 'lib/main.js'), `${nodeCheck}\nawait import('./program.js')\n`)
    await Promise.all(scripts.map((name) => bundleScript(root, join(directory, 'lib'), name)))
    // The scripts load this megabyte only for a job with remote data.
    await build({
      ...common,
      absWorkingDir: root,
      entryPoints: ['undici'],
      format: 'cjs',
      minifyWhitespace: true,
      outfile: join(directory, 'lib/undici.cjs'),
    })
  }
  const { buildPage } = await import('../../node/console/page-build.ts')
  const page = buildPage(root)
  writeFileSync(join(directory, 'lib/console-page.json'), JSON.stringify(page.scripts))
  const inputs = [...Object.keys(metafile.inputs), ...page.inputs]
  writeFileSync(join(directory, 'lib/LICENCES.txt'), licensesOf(root, inputs))
  writePrograms(programs, directory)
  if (directory === root) return
  for (const path of globSync(copied, { cwd: root }))
    cpSync(join(root, path), join(directory, path), { recursive: true })
}

/** Compiles a command a second time, as the one function that script-entry.ts calls. */
async function bundleScript(root: string, lib: string, name: string): Promise<void> {
  const options = { ...common, absWorkingDir: root, format: 'cjs' } as const
  // Like a top-level await, a command that never settles must not exit with 0.
  const contents = `import { processTerminal } from './base/terminal.ts'
    import { runGridnode } from './main.ts'
    process.exitCode = 13
    runGridnode(process.argv.slice(2), processTerminal()).then((code) => (process.exitCode = code))`
  await build({
    ...options,
    stdin: { contents, resolveDir: join(root, 'cli') },
    outfile: join(lib, `${name}-script.js`),
    banner: { js: '(function (require, programRoot) {"use strict";' },
    footer: { js: '})' },
    define: { 'import.meta.main': 'false' },
    supported: { 'dynamic-import': false },
    minifyWhitespace: true,
    lineLimit: 200,
    plugins: [sourceRelativePaths(root), onlyCommand(name)],
  })
  await build({
    ...options,
    entryPoints: ['cli/build/script-entry.ts'],
    outfile: join(lib, `${name}.cjs`),
    banner: { js: `'use strict';${nodeCheck}` },
  })
}

/** Omits the other commands, and with them the daemon. */
function onlyCommand(name: string): Plugin {
  return {
    name: 'only one command',
    setup(bundler) {
      bundler.onResolve({ filter: /^\.\// }, ({ path, kind, resolveDir, importer }) => {
        const isTable = basename(resolveDir) === 'cli' || basename(importer) === 'admin-commands.ts'
        const isCommand = kind === 'dynamic-import' && isTable
        const isNeeded =
          path === `./commands/${name}.ts` || /^\.\/(results|migrations)\//.test(path)
        return isCommand && !isNeeded ? { external: true } : undefined
      })
      // Each start reads the whole script, so even unused code slows every sbatch.
      bundler.onResolve({ filter: /^undici$/ }, () => ({ path: './undici.cjs', external: true }))
      bundler.onResolve({ filter: /^(libp2p|level|classic-level)$/ }, ({ path }) => ({
        errors: [{ text: `gridnode ${name} must not include the daemon's package ${path}` }],
      }))
    },
  }
}

/** Rewrites paths relative to `import.meta.url`, because bundling moves the source file. */
function sourceRelativePaths(root: string): Plugin {
  return {
    name: 'source-relative paths',
    setup(bundle) {
      bundle.onLoad({ filter: /\/(cli|node)\/.*\.ts$/ }, ({ path }) => {
        if (path.includes('/node_modules/')) return undefined
        const contents = withPrograms(path)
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

/** Returns a source file in which each call of `readProgram` is replaced by its result. */
function withPrograms(path: string): string {
  return readFileSync(path, 'utf8').replaceAll(
    /(?<!function )\breadProgram\((\s*'([^']+)',\s*import\.meta\.url,?\s*\))?/g,
    (_call, _arguments, name: string | undefined) => {
      if (name === undefined) {
        throw new Error(`${path}: readProgram needs a literal path and import.meta.url`)
      }
      return JSON.stringify(readProgram(name, pathToFileURL(path).href))
    },
  )
}

/**
 * `bundle.ts [DIRECTORY]`. A package file is installed on machines without a compiler, so it must be
 * complete. An installation from git works as a client without the programs, and names them when needed.
 */
async function main([directory]: readonly string[]): Promise<void> {
  const root = join(import.meta.dirname, '../..')
  if (directory !== undefined) return await bundleProgram(root, directory)
  const isPackage = ['pack', 'publish'].includes(process.env['npm_command'] ?? '')
  const own = process.platform === 'linux' ? [machine()] : []
  const programs = isPackage
    ? requirePrograms(machines)
    : collectPrograms([...new Set([...own, ...machines])])
  await bundleProgram(root, root, mainEntry, programs)
}

if (import.meta.main) await runBuild(main)
