// The order of search results: guides first, pages about Covey's own development last.
var Scorer = {
  title: 15,
  partialTitle: 7,
  term: 5,
  partialTerm: 2,
  score: ([page, , , , score]) => {
    if (/^docs\/(adr|contributing)\//.test(page)) return score / 10;
    // Without hyphens, "rollback" matches update-and-roll-back, and "backup" matches back-up-data.
    const query = (new URLSearchParams(location.search).get("q") ?? "").toLowerCase().replace(/\W/g, "");
    if (page.split("/").pop().replace(/\W/g, "").includes(query)) score += 15;
    return /^docs\/(how-to|tutorials)\//.test(page) ? score * 1.5 : score;
  },
};
