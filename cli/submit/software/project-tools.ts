// Finds the environment in which `uv run`, `pixi run`, `poetry run` or `pipenv run` starts a command.

import { basename, dirname, join, resolve } from 'node:path'
import { sha256 } from '../../../protocol/base/crypto.ts'
import { directoriesFrom, entriesOf, exists, realPathOf, textOf } from './file-lookup.ts'
import { isEnvironment } from './installation-above.ts'
import { addInstallation, isCondaBase } from './installations.ts'
import {
  addObstacle,
  addPath,
  addReadOnlyObstacle,
  fromOperand,
  isCreated,
  listOf,
  optionValue,
  type Search,
} from './search.ts'

interface ProjectTool {
  /** The files that mark a project, and those that the tool also reads. */
  readonly manifests: readonly string[]
  readonly files: readonly string[]
  /** The variables that stop the tool from updating the environment. */
  readonly variables: Readonly<Record<string, string>>
  /** Returns the places where the environment may be, in order of precedence. */
  environments(search: Search, project: string, options: readonly string[]): readonly string[]
}

const tools = new Map<string, ProjectTool>([
  [
    'uv',
    {
      manifests: ['pyproject.toml', '.venv'],
      files: ['uv.lock', '.python-version'],
      variables: { UV_NO_SYNC: '1' },
      environments: ({ shell }, project) => [
        resolve(project, shell.env['UV_PROJECT_ENVIRONMENT'] ?? '.venv'),
      ],
    },
  ],
  [
    'pixi',
    {
      manifests: ['pixi.toml', 'pyproject.toml'],
      files: ['pixi.lock'],
      variables: { PIXI_FROZEN: 'true', PIXI_NO_INSTALL: 'true' },
      environments: (_, project, options) => [
        join(project, '.pixi/envs', optionValue(options, '-e', '--environment') ?? 'default'),
      ],
    },
  ],
  [
    'poetry',
    {
      manifests: ['pyproject.toml'],
      files: ['poetry.lock', 'poetry.toml'],
      variables: {},
      environments: (search, project) =>
        exists(join(project, '.venv')) ? [join(project, '.venv')] : ofPoetry(search, project),
    },
  ],
  [
    'pipenv',
    {
      manifests: ['Pipfile'],
      files: ['Pipfile.lock'],
      variables: {},
      environments: (search, project) => [join(project, '.venv'), ...ofPipenv(search, project)],
    },
  ],
])

const projectOptions = ['--project', '--directory', '--manifest-path', '-C', '-P']
const valuedOptions =
  /^(-[eCPp]|--(project|directory|manifest-path|environment|python|with|extra|group|package|env-file))$/

export const isProjectTool = (name: string): boolean => tools.has(name)

/** Follows a command. `run` receives the command that the tool starts in the environment. */
export function followProjectTool(
  search: Search,
  [program = '', ...args]: readonly string[],
  run: (words: readonly string[]) => void,
): void {
  const { shell } = search
  const tool = tools.get(basename(program))
  const [action = '', ...rest] = fromOperand(args, valuedOptions)
  if (!tool || !/^(run|shell-hook|sync|install|add|remove|update)$/.test(action)) return
  const command = action === 'run' ? fromOperand(rest, valuedOptions) : []
  const options = args.slice(0, args.length - command.length)
  const start = resolve(shell.directory, optionValue(options, ...projectOptions) ?? '.')
  const project = directoriesFrom(start).find((one) =>
    tool.manifests.some((name) => exists(join(one, name))),
  )
  const path = project && tool.environments(search, project, options).find(isEnvironment)
  for (const name of project === undefined ? [] : [...tool.manifests, ...tool.files]) {
    if (name !== '.venv') addPath(search, join(project ?? '', name))
  }
  if (path && !isCreated(search, path)) {
    if (action !== 'run' && action !== 'shell-hook') addReadOnlyObstacle(search, path)
    addInstallation(search, path)
    Object.assign(search.variables, tool.variables)
  }
  // Without an environment, the tool uses the active one or creates one.
  const before = shell.active
  shell.active = [path ?? before[0] ?? '', ...before]
  if (command.length > 0) run(command[0]?.endsWith('.py') ? ['python', ...command] : command)
  if (action !== 'shell-hook') shell.active = before
}

/** Poetry names an environment `PACKAGE-HASH-pyX.Y`, with a hash of the project's path. */
function ofPoetry(search: Search, project: string): readonly string[] {
  const { home, shell } = search
  const cache =
    shell.env['POETRY_CACHE_DIR'] ??
    join(shell.env['XDG_CACHE_HOME'] ?? join(home, '.cache'), 'pypoetry')
  const directory = shell.env['POETRY_VIRTUALENVS_PATH'] ?? join(cache, 'virtualenvs')
  const hash = Buffer.from(sha256(realPathOf(project)))
    .toString('base64url')
    .slice(0, 8)
  const found = entriesOf(directory, new RegExp(`-${hash}-py[\\d.]+$`))
  // Poetry prefers an active environment other than conda's base.
  const active = [...shell.active, shell.env['VIRTUAL_ENV'], shell.env['CONDA_PREFIX']]
  if (found.length === 0 || active.some((one) => one && !isCondaBase(one))) return []
  // This file records the version that `poetry env use` has selected.
  const selections = join(directory, 'envs.toml')
  addPath(search, selections)
  const minor = new RegExp(`-${hash}"?\\]\\s+minor = "(.*)"`).exec(textOf(selections))?.[1]
  const selected = found.find((path) => path.endsWith(`-py${minor}`))
  if (selected !== undefined) return [selected]
  const [path = '', other] = found
  if (other !== undefined) {
    addObstacle(
      search,
      `${project} has several Poetry environments; select one with poetry env use`,
    )
  }
  // Otherwise Poetry creates an empty environment if the host has another version of Python.
  search.variables['VIRTUAL_ENV'] = path
  return [path]
}

function ofPipenv({ home, shell }: Search, project: string): readonly string[] {
  const directory = listOf(shell.env['WORKON_HOME'])[0] ?? join(home, '.local/share/virtualenvs')
  return entriesOf(directory)
    .map((path) => join(path, '.project'))
    .filter((file) => realPathOf(textOf(file).trim()) === realPathOf(project))
    .map((file) => dirname(file))
}
