// Lists the commands in the order in which the help shows them. A command is loaded only when it
// runs, which keeps startup fast. A member of a group also runs under its key alone, as it did in
// released versions, but the help and messages show only the grouped form.

import { members, type CommandTable } from './base/command.ts'
import { adminCommands } from './commands/admin-commands.ts'

export const commandTable: CommandTable = {
  submit: {
    role: 'user',
    isCommon: true,
    summary: 'submit a script or a command as a job',
    load: async () => (await import('./commands/submit.ts')).submit,
  },
  status: {
    role: 'user',
    isCommon: true,
    summary: 'list jobs, or show the details of a job',
    aliases: ['jobs', 'list', 'ls', 'ps', 'queue', 'show', 'info'],
    load: async () => (await import('./commands/status.ts')).status,
  },
  logs: {
    role: 'user',
    isCommon: true,
    summary: 'print the output of a job',
    aliases: ['log'],
    load: async () => (await import('./commands/logs.ts')).logs,
  },
  wait: {
    role: 'user',
    isCommon: true,
    summary: 'wait until jobs have finished',
    load: async () => (await import('./commands/jobs/wait.ts')).wait,
  },
  fetch: {
    role: 'user',
    isCommon: true,
    summary: 'download the results of a job',
    aliases: ['download'],
    load: async () => (await import('./commands/fetch.ts')).fetch,
  },
  cancel: {
    role: 'user',
    isCommon: true,
    summary: 'cancel jobs',
    aliases: ['kill'],
    load: async () => (await import('./commands/cancel.ts')).cancel,
  },
  resubmit: {
    role: 'user',
    isCommon: true,
    summary: 'run a job or its failed tasks again',
    load: async () => (await import('./commands/jobs/resubmit.ts')).resubmit,
  },
  why: {
    role: 'user',
    isCommon: true,
    summary: 'explain why a job is waiting, and where it was placed',
    load: async () => (await import('./commands/why.ts')).why,
  },
  quote: {
    role: 'user',
    isCommon: true,
    summary: 'preview a job: its options, cost and completion time',
    load: async () => (await import('./commands/quote.ts')).quote,
  },
  explain: {
    role: 'user',
    replacedBy: 'quote',
    summary: 'show the options that a script sets, line by line',
    load: async () => (await import('./commands/explain.ts')).explain,
  },
  open: {
    role: 'user',
    isCommon: true,
    summary: 'open the web console in a browser',
    load: async () => (await import('./commands/open.ts')).open,
  },
  job: {
    role: 'user',
    summary: 'hold, alter or move a job, or access its running tasks',
    subcommands: {
      ...members('hold', 'release', 'alter', 'signal', 'suspend', 'resume', 'requeue', 'move'),
      apply: { command: 'apply-results' },
      restore: { command: 'restore-files' },
      ...members('rescue', 'purge', 'peek', 'put', 'exec', 'shell', 'forward'),
    },
    load: async () => (await import('./commands/groups.ts')).job,
  },
  hold: {
    role: 'user',
    summary: 'prevent pending tasks from starting',
    load: async () => (await import('./commands/job-control.ts')).hold,
  },
  release: {
    role: 'user',
    summary: 'release a job hold',
    load: async () => (await import('./commands/job-control.ts')).release,
  },
  alter: {
    role: 'user',
    summary: 'change the options of a submitted job',
    load: async () => (await import('./commands/alter.ts')).alter,
  },
  signal: {
    role: 'user',
    summary: 'send a signal to running tasks',
    load: async () => (await import('./commands/job-control.ts')).signal,
  },
  suspend: {
    role: 'user',
    summary: 'suspend running tasks',
    load: async () => (await import('./commands/job-control.ts')).suspend,
  },
  resume: {
    role: 'user',
    summary: 'resume suspended tasks',
    load: async () => (await import('./commands/job-control.ts')).resume,
  },
  requeue: {
    role: 'user',
    summary: 'stop tasks and queue them again',
    load: async () => (await import('./commands/job-control.ts')).requeue,
  },
  move: {
    role: 'user',
    summary: 'move tasks to other sites',
    load: async () => (await import('./commands/job-control.ts')).move,
  },
  'apply-results': {
    role: 'user',
    summary: 'apply the results of a discarded or failed run',
    load: async () => (await import('./commands/jobs/apply.ts')).apply,
  },
  'restore-files': {
    role: 'user',
    summary: 'restore the files that a job has deleted or replaced',
    load: async () => (await import('./commands/jobs/restore.ts')).restore,
  },
  rescue: {
    role: 'user',
    summary: 'download results that exceeded a limit',
    load: async () => (await import('./commands/jobs/rescue.ts')).rescue,
  },
  purge: {
    role: 'user',
    summary: 'delete the results of finished jobs',
    load: async () => (await import('./commands/purge.ts')).purge,
  },
  peek: {
    role: 'user',
    summary: 'list or print the files of a running task',
    load: async () => (await import('./commands/logs.ts')).peek,
  },
  put: {
    role: 'user',
    summary: 'deliver a small file to a running task',
    load: async () => (await import('./commands/jobs/put.ts')).put,
  },
  exec: {
    role: 'user',
    summary: "run a command in a running task's environment",
    load: async () => (await import('./commands/exec.ts')).exec,
  },
  shell: {
    role: 'user',
    summary: "open a shell in a running task's environment",
    load: async () => (await import('./commands/exec.ts')).shell,
  },
  forward: {
    role: 'user',
    summary: 'forward a local port to a running task',
    load: async () => (await import('./commands/forward.ts')).forward,
  },
  rent: {
    role: 'user',
    summary: 'rent machines for a fixed time, at one site or several',
    load: async () => (await import('./commands/rent.ts')).rent,
  },
  login: {
    role: 'user',
    summary: 'log in to a site on another machine',
    load: async () => (await import('./commands/remote/login.ts')).login,
  },
  logout: {
    role: 'user',
    summary: 'revoke the login of this machine at a site',
    load: async () => (await import('./commands/remote/login.ts')).logout,
  },
  account: {
    role: 'user',
    summary: 'show your allocation, and manage your keys and API tokens',
    subcommands: members('token', 'certificate'),
    load: async () => (await import('./commands/account.ts')).account,
  },
  token: {
    role: 'user',
    summary: 'create, list or revoke API tokens',
    aliases: ['tokens'],
    load: async () => (await import('./commands/remote/token.ts')).token,
  },
  certificate: {
    role: 'user',
    summary: "print the certificate that verifies the site's port",
    load: async () => (await import('./commands/remote/certificate.ts')).certificate,
  },
  compat: {
    role: 'user',
    summary: 'install sbatch, qsub, bsub and related commands',
    load: async () => (await import('./commands/compat.ts')).compat,
  },
  sites: {
    role: 'user',
    summary: 'list the sites, with their capacity and prices',
    subcommands: {
      list: {
        command: 'offers',
        summary: "list each site's capacity and current price; the default",
      },
      offers: { command: 'offers', isAlias: true },
      ...members('prices', 'peers', 'federation', 'reputation', 'connect'),
    },
    load: async () => (await import('./commands/offers.ts')).offers,
  },
  offers: {
    role: 'user',
    summary: "list each site's capacity and current price",
    load: async () => (await import('./commands/offers.ts')).offers,
  },
  prices: {
    role: 'user',
    summary: 'show the price list of a site',
    load: async () => (await import('./commands/prices.ts')).prices,
  },
  peers: {
    role: 'user',
    summary: 'show the connection and credit limit of each peer',
    load: async () => (await import('./commands/peers.ts')).peers,
  },
  federation: {
    role: 'user',
    summary: 'show or change policy, witnesses and site allocations',
    load: async () => (await import('./commands/federation.ts')).federation,
  },
  reputation: {
    role: 'user',
    summary: 'show the reliability score of a site',
    load: async () => (await import('./commands/ledger/reputation.ts')).reputation,
  },
  connect: {
    role: 'user',
    summary: 'run and connect your personal sites through ssh',
    load: async () => (await import('./commands/remote/connect/connect.ts')).connect,
  },
  billing: {
    role: 'user',
    summary: 'show usage reports, projects, balances and invoices',
    subcommands: members(
      'balance',
      'invoice',
      'report',
      'gain',
      'project',
      'allocation',
      'refund',
      'topup',
      'ledger',
    ),
    load: async () => (await import('./commands/groups.ts')).billing,
  },
  balance: {
    role: 'administrator',
    summary: 'show the amounts owed between sites',
    load: async () => (await import('./commands/ledger/balance.ts')).balance,
  },
  invoice: {
    role: 'administrator',
    summary: 'print the invoice for a site and a period',
    load: async () => (await import('./commands/ledger/invoice.ts')).invoice,
  },
  report: {
    role: 'administrator',
    summary: 'report usage and cost by month',
    load: async () => (await import('./commands/report.ts')).report,
  },
  gain: {
    role: 'user',
    summary: 'report what the federation has saved',
    load: async () => (await import('./commands/gain.ts')).gain,
  },
  project: {
    role: 'administrator',
    summary: 'show the allocation and spending of projects',
    load: async () => (await import('./commands/project.ts')).project,
  },
  allocation: {
    role: 'administrator',
    summary: 'grant a project or user a total between two dates',
    load: async () => (await import('./commands/ledger/allocation.ts')).allocation,
  },
  refund: {
    role: 'administrator',
    summary: 'refund the cost of a job to its allocation',
    load: async () => (await import('./commands/ledger/refund.ts')).refund,
  },
  topup: {
    role: 'administrator',
    summary: 'add credits to an allocation once',
    load: async () => (await import('./commands/ledger/refund.ts')).topup,
  },
  ledger: {
    role: 'administrator',
    summary: 'inspect, export and maintain the ledger',
    load: async () => (await import('./commands/ledger/ledger.ts')).ledger,
  },
  help: {
    role: 'user',
    summary: 'show help for a command or a topic',
    load: async () => (await import('./help.ts')).help,
  },
  version: {
    role: 'user',
    summary: 'print the versions of the client and the daemon',
    load: async () => (await import('./commands/health.ts')).version,
  },
  init: {
    role: 'administrator',
    isLocal: true,
    isCommon: true,
    summary: 'create a site: data directory, keys and configuration',
    load: async () => (await import('./commands/init.ts')).init,
  },
  start: {
    role: 'administrator',
    isLocal: true,
    isCommon: true,
    summary: 'start the daemon',
    load: async () => (await import('./commands/daemon/start.ts')).start,
  },
  stop: {
    role: 'administrator',
    isLocal: true,
    isCommon: true,
    summary: 'stop the daemon; running jobs continue',
    load: async () => (await import('./commands/daemon/stop.ts')).stop,
  },
  join: {
    role: 'administrator',
    isLocal: true,
    summary: 'join a federation with an invitation token',
    load: async () => (await import('./commands/join.ts')).join,
  },
  config: {
    role: 'administrator',
    isLocal: true,
    summary: 'check or print the configuration; its help lists all keys',
    load: async () => (await import('./commands/daemon/config.ts')).config,
  },
  health: {
    role: 'administrator',
    isCommon: true,
    summary: 'check the site and suggest fixes',
    load: async () => (await import('./commands/health.ts')).health,
  },
  users: {
    role: 'administrator',
    summary: 'list users, manage their keys and issue login links',
    formerName: 'people',
    load: async () => (await import('./commands/users.ts')).users,
  },
  overflow: {
    role: 'administrator',
    isLocal: true,
    summary: "forward jobs from Slurm's own queue to other sites",
    load: async () => (await import('./commands/overflow.ts')).overflow,
  },
  admin: {
    role: 'administrator',
    summary: 'invite sites; probe, reload, drain or back up this one',
    subcommands: members(...Object.keys(adminCommands)),
    load: async () => (await import('./commands/groups.ts')).admin,
  },
  ...adminCommands,
  audit: {
    role: 'auditor',
    summary: 'verify ledgers, receipts and evidence; show the admin log',
    subcommands: {
      site: { command: 'audit', summary: "verify another site's ledger; the default" },
      ...members('verify', 'evidence', 'admin-log', 'receipt'),
    },
    load: async () => (await import('./commands/ledger/audit.ts')).audit,
  },
  verify: {
    role: 'auditor',
    summary: 'verify exported ledgers offline',
    load: async () => (await import('./commands/ledger/verify.ts')).verify,
  },
  evidence: {
    role: 'auditor',
    summary: 'list or verify evidence that a site misbehaved',
    load: async () => (await import('./commands/ledger/evidence.ts')).evidence,
  },
  'admin-log': {
    role: 'auditor',
    summary: 'list the actions of administrators',
    formerName: 'acts',
    load: async () => (await import('./commands/admin-log.ts')).adminLog,
  },
  receipt: {
    role: 'auditor',
    summary: 'create or check a receipt for a ledger entry',
    load: async () => (await import('./commands/ledger/receipt.ts')).receipt,
  },
  completion: {
    role: 'user',
    isAdvanced: true,
    summary: 'print a completion script for bash, zsh or fish',
    load: async () => (await import('./completion.ts')).completion,
  },
  tes: {
    role: 'user',
    isAdvanced: true,
    summary: 'serve the GA4GH TES API for workflow managers',
    load: async () => (await import('./commands/workflows/tes.ts')).tes,
  },
  pipe: {
    role: 'user',
    isAdvanced: true,
    summary: 'connect standard input and output to the site, for ssh',
    load: async () => (await import('./commands/remote/pipe.ts')).pipe,
  },
  bids: {
    role: 'administrator',
    isAdvanced: true,
    summary: 'list recent calls for bids and their outcomes',
    load: async () => (await import('./commands/bids.ts')).bids,
  },
  man: {
    role: 'administrator',
    isAdvanced: true,
    summary: 'generate the manual pages',
    load: async () => (await import('./man.ts')).man,
  },
}
