// Visitors open this page. It embeds itself in frames with `?member`: each of those runs one more
// member of the ensemble, and shows nothing. A guest's link has `?guest`.
const query = new URLSearchParams(location.search)
// An invitation that is pasted into this tab changes only the fragment, which loads no page.
addEventListener('hashchange', () => location.reload())
if (query.has('member')) (await import('./member.ts')).runMember()
else if (query.has('guest')) await (await import('./guest.ts')).runGuest()
else (await import('./main.ts')).runPage()
