// Runs ShellCheck on the program files, and on the scripts that are generated from them. Checks that
// a file keeps its meaning when `readProgram` removes its comments.

import { execFileSync, spawnSync } from 'node:child_process'
import { globSync, readFileSync, writeFileSync } from 'node:fs'
import { extname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { readProgram } from '../../../node/system/program-file.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { generatedPrograms } from './generated.ts'

const t = suite('the shell programs that run around tasks')
const root = join(import.meta.dirname, '../../..')
const files = globSync(join(root, 'node/**/*.sh'))

/** Rules that are disabled everywhere. A file disables others where needed, with the reason. */
const disabled = {
  SC1007: '`a= b=` clears several variables',
  SC2034: 'read needs a name for each field, and each script uses only some shared variables',
}

/** Generated scripts have no directives. Notes are ignored there, as are these warnings. */
const disabledInScripts = {
  SC1010: '`echo done` writes the last word of a record',
  SC2155: 'the preface continues if it cannot compute a variable',
  SC2254: '$$ is a number',
  SC2320: 'the status of echo shows whether it has created the file',
  SC3045: '`jobs -r` runs only in bash',
}

/** `eval` sets these, mostly from GRIDNODE_VIEW. Only some launchers have gn_host_lists. */
const setElsewhere = /^gn_(value|originals|points|read_only|mounts|masks|leaves|copies|host_lists) /

interface Finding {
  readonly file: string
  readonly line: number
  readonly code: number
  readonly message: string
}

function shellCheck(ctx: Context, rules: object, args: readonly string[]) {
  const options = ['--norc', '--format=json', `--exclude=${Object.keys(rules).join(',')}`]
  const env = { PATH: process.env['PATH'] }
  const ran = spawnSync('shellcheck', [...options, ...args], { env, encoding: 'utf8' })
  const { code } = (ran.error ?? {}) as NodeJS.ErrnoException
  if (code === 'ENOENT') ctx.skip('needs shellcheck: apt install shellcheck')
  assert.ok(ran.status === 0 || ran.status === 1, ran.stderr)
  return (JSON.parse(ran.stdout) as Finding[]).map((finding) => ({
    ...finding,
    text: linesOf(finding.file)[finding.line - 1]!,
  }))
}

const linesOf = (path: string): string[] => readFileSync(path, 'utf8').split('\n')

function assertNone(findings: ReturnType<typeof shellCheck>): void {
  const lines = findings.map(
    ({ file, line, code, message, text }) => `${file}:${line}: SC${code} ${message}\n${text}`,
  )
  assert.ok(lines.length === 0, lines.join('\n'))
}

t('ShellCheck accepts the files', (ctx) => {
  const SC2154 = 'the caller assigns the parameters; the generated scripts are checked for them'
  assertNone(shellCheck(ctx, { ...disabled, SC2154 }, files))
})

t('ShellCheck accepts the generated scripts, which assign all parameters', (ctx) => {
  const directory = ctx.tmp()
  const paths = Object.entries(generatedPrograms(ctx.tmp())).map(([name, text]) => {
    const path = join(directory, name)
    writeFileSync(path, `# shellcheck shell=${extname(name).slice(1)}\n${text.replace(/^#!/, '#')}`)
    return path
  })
  const rules = { ...disabled, ...disabledInScripts }
  const checkedInFiles = new Set(files.flatMap(linesOf))
  assertNone(
    shellCheck(ctx, rules, ['--severity=warning', ...paths]).filter(({ code, message, text }) =>
      code === 2154 ? !setElsewhere.test(message) : !checkedInFiles.has(text),
    ),
  )
})

t('removing the comments of a file changes no string or here-document', () => {
  const parsed = (code: string): string =>
    execFileSync('bash', ['--norc', '-O', 'extglob', '-c', `f() {\n${code}\n}; declare -f f`], {
      encoding: 'utf8',
    })
  assert.ok(files.length > 0)
  for (const path of files) {
    const program = readProgram(path, pathToFileURL(root).href)
    assert.equal(program.match(/shellcheck/g), null, path)
    assert.equal(parsed(program), parsed(readFileSync(path, 'utf8')), path)
  }
})
