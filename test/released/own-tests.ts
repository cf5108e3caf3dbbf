// Runs the latest release's own end-to-end tests of commands, and the examples of its manual, against
// the current program. differences.ts lists what may differ.

import { execFileSync, spawn } from 'node:child_process'
import {
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { bundleProgram } from '../../cli/build/bundle.ts'
import { assert, sharedFixture, type Context, type FileResult } from '../harness.ts'
import { waitSeconds } from '../waiting.ts'
import { differences } from './differences.ts'
import { checkout, latest, programOf } from './versions.ts'

interface Tree {
  /** A copy of the release. */
  readonly root: string
  /** The current program. */
  readonly program: string
}

/** These test the daemon under faults or load, or through the release's internal interfaces. */
const withoutCommands =
  /^e2e\/(accounts|allocation|centers\/centers|failures|failures\/broken-node|few-links|hostile|namespaces|public-sites|recovery|remote\/connect-install|slurm-limits)\.test/
const outputCharactersMax = 20_000

/** Returns the release's test files that need no campus, relative to its `test/`. */
export function commandTests(): string[] {
  const paths = git('ls-tree', '-r', '--name-only', `${latest.commit}:test`).split('\n')
  return [
    'docs/start.test.ts',
    ...paths.filter((path) => /^e2e\/.*\.test\.ts$/.test(path) && !withoutCommands.test(path)),
  ]
}

export function git(...words: string[]): string {
  return execFileSync('git', ['-C', checkout, ...words], { encoding: 'utf8' })
}

const tree = sharedFixture(async (ctx): Promise<Tree> => {
  const installed = dirname(dirname(programOf(ctx, latest)))
  // Hard links need the file system of the checkout.
  const folder = mkdtempSync(join(checkout, '.cache', 'behavior-'))
  ctx.after(() => rmSync(folder, { recursive: true, force: true }))
  const root = join(folder, 'release')
  execFileSync('chmod', ['755', folder])
  execFileSync('cp', ['-a', installed, root])
  linkPackages(installed, root)
  // The release's tests install older versions from the history.
  writeFileSync(join(root, '.git'), `gitdir: ${git('rev-parse', '--absolute-git-dir')}`)
  const current = join(folder, 'current')
  // No test may pass by running the released program, which its scripts for systemd start.
  rmSync(join(root, 'cli', 'gridnode'))
  symlinkSync(join(current, 'cli', 'gridnode'), join(root, 'cli', 'gridnode'))
  // The tests take the expected version from there.
  copyFileSync(join(checkout, 'package.json'), join(root, 'package.json'))
  packageCurrentVersion(join(root, 'test/manual/packages.ts'))
  for (const { file, was, now } of differences) {
    const path = join(root, 'test', file)
    const parts = readFileSync(path, 'utf8').split(was)
    assert.equal(parts.length, 2, `${file} has this text exactly once: ${was}`)
    writeFileSync(path, parts.join(now))
  }
  mkdirSync(current)
  await bundleProgram(checkout, current)
  // The campus expects a link, and tests that change user can read only the release's tree.
  linkPackages(checkout, join(root, 'current'))
  symlinkSync(join(root, 'current', 'node_modules'), join(current, 'node_modules'))
  return { root, program: join(current, 'cli', 'gridnode') }
})

/** @param edit changes the source of the file */
export async function runOwnTests(
  ctx: Context,
  file: string,
  edit?: (source: string) => string,
): Promise<void> {
  const path = join((await tree()).root, 'test', file)
  if (edit) writeFileSync(path, edit(readFileSync(path, 'utf8')))
  const { code, output } = await runFile(ctx, path)
  const line = /^#test-result (.*)$/m.exec(output)?.[1]
  assert.ok(line, output.slice(-outputCharactersMax))
  const { causes, skipped } = JSON.parse(line) as FileResult
  const failures = Object.entries(causes).map(([name, cause]) => `${name}\n${cause}`)
  assert.ok(code === 0, failures.join('\n\n') || output.slice(-outputCharactersMax))
  if (skipped[0]) ctx.skip(`${skipped[0].name}: ${skipped[0].reason}`)
}

/** Gives the manual's installation commands the packages of the current version. */
function packageCurrentVersion(builder: string): void {
  const text = readFileSync(builder, 'utf8')
    .replaceAll('../../cli/build/', pathToFileURL(join(checkout, 'cli/build/')).href)
    .replaceAll('stageProgram(checkout', `stageProgram(${JSON.stringify(checkout)}`)
  writeFileSync(builder, text)
}

/** A symbolic link would break where a test mounts the tree at another path. */
function linkPackages(from: string, to: string): void {
  const packages = join(to, 'node_modules')
  rmSync(packages, { recursive: true, force: true })
  mkdirSync(packages, { recursive: true })
  // Other tests write to the compile cache meanwhile.
  const script = 'cp -al "$1"/* "$1"/.bin "$1"/.package-lock.json "$2"'
  execFileSync('sh', ['-c', script, 'sh', realpathSync(join(from, 'node_modules')), packages])
}

async function runFile(
  ctx: Context,
  path: string,
): Promise<{ code: number | null; output: string }> {
  const { root, program } = await tree()
  const child = spawn(process.execPath, [path], {
    cwd: root,
    stdio: ['ignore', 'pipe', 'pipe'],
    env: {
      ...process.env,
      // A sandbox shows only the Node that the program runs on.
      PATH: `${join(root, 'current/node_modules/.bin')}:${process.env['PATH']}`,
      GRIDNODE_TEST_PROGRAM: program,
      GRIDNODE_TEST_WAIT_SECONDS: String(waitSeconds),
      // The release's daemons would call the machine's commands for a cluster of another version.
      GRIDNODE_TEST_SLURM_PREFIX: undefined,
    },
  })
  let output = ''
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding('utf8').on('data', (text: string) => (output += text))
  }
  const closed = new Promise<number | null>((resolve, reject) =>
    child.once('error', reject).once('close', resolve),
  )
  // On SIGTERM, the release's harness stops its daemons.
  ctx.after(() => child.kill('SIGTERM') && closed)
  const code = await closed
  return { code, output }
}
