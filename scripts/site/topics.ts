// Orders the API reference by topic.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Comment, CommentTag, type DeclarationReflection } from 'typedoc'
import { top } from './contents.ts'

interface Topic {
  /** Matches `SOURCE-FILE NAME` of the exports. The last matching topic wins. */
  readonly exports: RegExp
  /** The members of `Keeper`. Those of no topic belong to the first. */
  readonly members?: string
}

export const TOPICS: Readonly<Record<string, Topic>> = {
  'Opening and closing': { exports: /./ },
  Tasks: { exports: /\/(tasks|files)\//, members: 'queue' },
  Jobs: { exports: /job-types| DoneBy/ },
  'Devices and guests': {
    exports: /\/(guests|joining|secret)\//,
    members: 'invitation guestLinks revoke changeSecret',
  },
  'Locks and coordination': {
    exports: /\/recipes\//,
    members: 'locks election semaphore membership barrier doubleBarrier latch presence partition leases plainQueue',
  },
  'Shared values': { exports: /\/(cell|counter|cache|json)\.ts/, members: 'cell counter ids cache' },
  'Channels and RPC': { exports: /\/(channels\/|services)/, members: 'channel services' },
  'The tree': {
    exports: /\/client\/|zxid/,
    members:
      'create delete exists getData setData getChildren multi multiRead sync watch getEphemerals getAllChildrenNumber lastZxid',
  },
  'Access control': { exports: /key-auth| (Acl|Permission)$/, members: 'getAcl setAcl addAuth addKey whoAmI' },
  Administration: { exports: /\/ids\.ts| Inspection$/, members: 'inspect stepDown reconfig recover' },
  Errors: { exports: /error/i },
  'Custom signaling': { exports: /\/signaling\// },
}

function assign(reflection: DeclarationReflection, fits: (topic: Topic) => boolean): void {
  const topics = Object.entries(TOPICS)
  const [text = ''] = topics.findLast(([, topic]) => fits(topic)) ?? topics[0] ?? []
  const [documented = reflection] = reflection.getNonIndexSignatures()
  documented.comment ??= new Comment()
  documented.comment.blockTags.push(new CommentTag('@group', [{ kind: 'text', text }]))
}

/** Gives each export of the module `tabkeeper` its topic, and each member of `Keeper`. */
export function assignTopics({ children = [] }: DeclarationReflection): void {
  const statements = [...readFileSync(new URL('src/index.ts', top), 'utf8').matchAll(/\{([^}]*)\} from '(.*)'/g)]
  for (const child of children) {
    const file = statements.find(([, names]) => names?.split(/\W+/).includes(child.name))?.[2]
    assign(child, ({ exports }) => exports.test(`${file} ${child.name}`))
  }
  for (const member of children.find(({ name }) => name === 'Keeper')?.children ?? [])
    assign(member, ({ members = '' }) => members.split(' ').includes(member.name))
}

interface SidebarItem {
  readonly text: string
  readonly link?: string
  readonly items?: SidebarItem[]
}

/** Puts a page of `Keeper` first among the sidebar's entries of its topic. */
function addToSidebar(api: string, topic: string, page: string): void {
  const file = join(api, 'typedoc-sidebar.json')
  const modules: SidebarItem[] = JSON.parse(readFileSync(file, 'utf8'))
  const entries = modules.find(({ text }) => text === 'tabkeeper')?.items?.find(({ text }) => text === topic)?.items
  if (entries === undefined) throw new Error(`The sidebar of the API reference lacks the topic "${topic}".`)
  entries.unshift({ text: 'Keeper’s members', link: `/api/tabkeeper/classes/${page}` })
  writeFileSync(file, JSON.stringify(modules))
}

/** Moves each topic of the generated page of `Keeper` to a page of its own, and updates all links. */
export function splitKeeperPage(api: string): void {
  const folder = join(api, 'tabkeeper/classes')
  const pageOfAnchor = new Map<string, string>()
  const whole = readFileSync(join(folder, 'Keeper.md'), 'utf8').replaceAll('](#', '](Keeper.md#')
  const overview = whole.split(/^(?=## )/m).map((section) => {
    const topic = /^## (.*)/.exec(section)?.[1] ?? ''
    if (!(topic in TOPICS)) return section
    const page = `Keeper-${topic.toLowerCase().replaceAll(' ', '-')}.md`
    writeFileSync(join(folder, page), section.replace('## ', '## Keeper: ').replace(/^#(?=#)/gm, ''))
    addToSidebar(api, topic, page)
    const links = [...new Set(section.match(/(?<=^### ).*/gm))].map((name) => {
      const anchor = name.toLowerCase().replace(/\W/g, '')
      pageOfAnchor.set(anchor, page)
      return `[${name}](${page}#${anchor})`
    })
    return `## ${topic}\n\n${links.join(' · ')}\n\n`
  })
  writeFileSync(join(folder, 'Keeper.md'), overview.join(''))
  for (const name of readdirSync(api, { recursive: true, encoding: 'utf8' }).filter((one) => one.endsWith('.md'))) {
    const text = readFileSync(join(api, name), 'utf8')
    writeFileSync(
      join(api, name),
      text.replace(/\bKeeper\.md(?=#(\w+))/g, (same, anchor) => pageOfAnchor.get(anchor) ?? same),
    )
  }
}
