#include "model/text/stopwords.h"

#include <algorithm>
#include <iterator>

namespace vectron {
namespace {

struct Stopwords {
  std::string_view language;
  std::string_view words;
};
// clang-format off
constexpr Stopwords kStopwords[] = {  // Sorted by language.
    {"arabic",
     "في من على إلى عن مع و أو ثم بل لكن أن إن أنه لأن كي حتى إذا لو قد سوف لا لم لن ليس ليست "
     "ما ماذا هل أين متى كيف كم أي هذا هذه ذلك تلك هؤلاء أولئك هنا هناك الذي التي الذين اللذان "
     "اللتان أنا نحن أنت أنتم هو هي هم هن له لها لهم به بها بهم فيه فيها منه منها عليه عليها "
     "إليه إليها كان كانت كانوا يكون تكون كل بعض غير بين بعد قبل عند عندما منذ خلال فوق تحت "
     "كما حيث أيضا يا"},
    {"azerbaijani",
     "və ilə ya yaxud amma lakin ancaq çünki əgər ki da də isə mən sən o biz siz onlar mənim "
     "sənin onun bizim sizin onların mənə sənə ona bizə sizə onlara bu həmin belə elə nə kim "
     "hansı harada necə niyə üçün kimi qədər sonra əvvəl üzrə haqqında bir hər bütün çox daha "
     "ən idi imiş var yox deyil olan olur oldu"},
    {"basque",
     "eta edo baina baino ere ez bai ba da dira zen ziren du dute zuen zuten dago daude naiz "
     "gara zara izan ni zu gu zuek hura haiek nire zure gure bere haien hau hori hauek horiek "
     "bat batzuk zer nor non noiz nola zein zergatik hemen hor han oso hain beste arte gabe "
     "gainean azpian"},
    {"bengali",
     "এবং ও আর বা অথবা কিন্তু যদি তবে তাই কারণ আমি তুমি আপনি সে তিনি আমরা তোমরা আপনারা তারা "
     "তাঁরা আমার তোমার আপনার তার তাঁর আমাদের তাদের আমাকে তাকে এই ওই সেই এ এটা এটি ওটা সেটা যে "
     "যা যার কি কী কে কোন কেন কোথায় কখন কিভাবে হয় হয়ে হয়েছে হল ছিল ছিলেন আছে আছেন নেই না "
     "নয় থেকে জন্য সঙ্গে সাথে মধ্যে উপর পর আগে একটি একটা এক সব"},
    {"catalan",
     "el la els les l lo un una uns unes i o ni però sinó que si perquè com quan on mentre "
     "doncs de d del dels a al als en n amb per pel pels sense sobre sota entre fins des cap "
     "contra jo tu ell ella nosaltres vosaltres ells elles vostè em m et t es s ens us hi ho "
     "li meu meva meus meves teu teva teus teves seu seva seus seves nostre nostra vostre "
     "vostra aquest aquesta aquests aquestes aquell aquella aquells aquelles això allò qui què "
     "quin quina no sí també molt més menys ja és són era eren ser sóc ets som estar està "
     "estan he has ha hem heu han havia"},
    {"chinese",
     "的 地 得 了 着 过 是 在 有 和 与 及 或 或者 以及 并 并且 而 而且 但 但是 不过 因为 所以 因此 如果 虽然 即使 为了 关于 对于 由于 也 都 就 才 "
     "又 再 还 只 很 太 不 没 没有 我 你 您 他 她 它 我们 你们 他们 她们 它们 自己 这 那 这个 那个 这些 那些 这里 那里 这样 那样 什么 谁 哪 哪里 "
     "哪个 怎么 怎样 为什么 多少 把 被 让 给 从 到 向 往 对 比 跟 以 于 由 之 其 所 将 会 能 可以 要 一个 吗 呢 吧 啊 呀"},
    {"danish",
     "og eller men at om når da mens fordi hvis som der så en et den det de i på af til fra "
     "med for ved over under efter før mellem uden mod ud ind op ned jeg mig min mit mine du "
     "dig din dit dine han ham hans hun hende hendes vi os vores jer jeres dem deres sig sin "
     "sit sine man denne dette disse hvad hvem hvor hvornår hvordan hvorfor hvilken hvilket "
     "hvilke ikke også kun nu her alle alt noget nogen nogle meget mere er var være været har "
     "havde have haft bliver blev blive blevet kan kunne skal skulle vil ville må måtte"},
    {"dutch",
     "de het een t en of maar want dus dat die als omdat terwijl toen dan ook nog al niet geen "
     "wel van in op aan uit met bij naar voor door over om onder tegen tot tussen zonder na "
     "sinds te ik mij me mijn jij je jou jouw u uw hij hem zijn haar zij ze wij we ons onze "
     "jullie hun hen zich men dit deze daar hier er wat wie welke welk waar wanneer hoe waarom "
     "ben bent is was waren geweest heb hebt heeft had hadden hebben word wordt worden werd "
     "werden kan kunt kunnen kon konden zal zullen zou zouden moet moeten moest wil willen mag "
     "mogen iets niets iemand niemand alles alle elk elke veel meer zo"},
    {"english",
     "a an the i me my mine myself we us our ours ourselves you your yours yourself yourselves "
     "he him his himself she her hers herself it its itself they them their theirs themselves "
     "this that these those who whom whose which what when where why how there here am is are "
     "was were be been being do does did doing done have has had having can could will would "
     "shall should and or but nor if because as until while than so though although since of "
     "at by for with about against between into through during before after above below to "
     "from up down in out on off over under within without upon toward towards not no only own "
     "same such too very just now then once again further more most other some any each few "
     "both all s t d m o y ll re ve ain don doesn didn isn aren wasn weren hasn haven hadn won "
     "wouldn shan shouldn couldn cannot mustn needn mightn ma"},
    {"finnish",
     "ja tai vai eli mutta vaan että jos kun koska vaikka kuin kuten sekä niin ei en et emme "
     "ette eivät ole minä minun minut minua minulle sinä sinun sinut sinua hän hänen hänet "
     "häntä me meidän meitä te teidän teitä he heidän heitä se sen sitä siinä siitä siihen "
     "sillä ne niiden niitä niissä tämä tämän tätä tässä tästä nämä näiden tuo tuon tuota nuo "
     "joka jonka jota jossa josta johon jotka joita mikä mitä minkä missä mistä kuka kenen "
     "olen olet on olemme olette ovat oli olivat ollut olla olisi myös vain nyt jo vielä "
     "kanssa ilman ennen jälkeen"},
    {"french",
     "le la les l un une des du de d au aux et ou où mais donc or ni car que qu quand comme si "
     "lorsque puisque parce à dans en par pour sur sous avec sans entre vers chez contre "
     "depuis pendant avant après je j me m moi mon ma mes tu te t toi ton ta tes il elle on se "
     "s soi son sa ses lui nous notre nos vous votre vos ils elles eux leur leurs y ce c cet "
     "cette ces ceci cela ça celui celle ceux celles qui quoi dont lequel laquelle lesquels "
     "lesquelles quel quelle quels quelles suis es est sommes êtes sont étais était étions "
     "étiez étaient été être sera seront serait soit ai as a avons avez ont avais avait avions "
     "aviez avaient eu avoir aura auront aurait ne n pas non plus moins très aussi tout toute "
     "tous toutes même mêmes autre autres"},
    {"german",
     "der die das den dem des ein eine einen einem einer eines kein keine keinen keinem keiner "
     "keines und oder aber sondern denn dass daß ob wenn weil als wie während damit obwohl bis "
     "in im an am auf aus bei beim mit nach von vom vor zu zum zur über unter zwischen durch "
     "für gegen ohne um seit hinter neben ich mich mir mein meine meinen meinem meiner meines "
     "du dich dir dein deine deinen deinem deiner er ihn ihm sein seine seinen seinem seiner "
     "seines sie ihr ihre ihren ihrem ihrer ihres es wir uns unser unsere unseren unserem "
     "unserer euch euer eure euren eurem eurer ihnen sich man dieser diese dieses diesen "
     "diesem jener jene jenes jenen jenem jeder jede jedes jeden jedem welcher welche welches "
     "welchen welchem wer wen wem was wo wann warum da dort hier bin bist ist sind seid war "
     "warst waren wart gewesen habe hast hat haben habt hatte hatten hattest werde wirst wird "
     "werden werdet wurde wurden worden würde würden kann kannst können könnt konnte konnten "
     "könnte soll sollst sollen sollte sollten muss müssen musste will wollen wollte darf "
     "dürfen nicht nichts auch nur noch schon so sehr dann nun jetzt doch etwas alle alles "
     "allem allen aller einige einigen andere anderen anderem anderer anderes"},
    {"greek",
     "ο η το οι τα του της των τον την τους τις τη ένας μια μία ένα και κι ή αλλά όμως ούτε "
     "ότι πως που αν όταν γιατί επειδή ενώ όπως ως σε στο στη στην στον στα στους στις από για "
     "με χωρίς προς κατά μετά πριν μέχρι παρά αντί εγώ εμένα μου εσύ εσένα σου αυτός αυτή αυτό "
     "αυτοί αυτές αυτά αυτού αυτής αυτών εμείς μας εσείς σας εκείνος εκείνη εκείνο τι ποιος "
     "ποια ποιο πού πώς πότε δεν δε μην μη θα να ας είμαι είσαι είναι είμαστε είστε ήταν ήμουν "
     "έχω έχεις έχει έχουμε έχετε έχουν είχε πολύ πιο κάθε όλοι όλες όλα"},
    {"hebrew",
     "של את עם על אל מן מ ב ל ה ו כ ש או אבל אך אלא כי אם כאשר כש לכן גם רק עוד כבר לא אין יש "
     "כן אני אתה הוא היא אנחנו אתם אתן הם הן שלי שלך שלו שלה שלנו שלכם שלהם אותי אותך אותו "
     "אותה אותנו אותם לי לך לו לה לנו לכם להם זה זאת זו אלה אלו מה מי איפה מתי איך למה איזה כל "
     "כמו בין אחרי לפני עד תחת היה הייתה היו יהיה להיות מאוד"},
    {"hinglish",
     "hai hain tha thi the ho hoon hun hoga hogi honge ka ki ke ko se me mein par tak liye "
     "saath aur ya lekin magar agar to toh kyunki jab tab main mai mujhe mera meri mere hum "
     "hume hamara hamari hamare tu tum tumhe tumhara tumhari aap aapka aapki aapke wo woh vo "
     "us uska uski uske use ye yeh is iska iski iske ise unka unki unke inka apna apni apne "
     "kya kaun kab kahan kaise kyun kyu jo jis jiska na nahi nahin mat hi bhi kuch koi sab "
     "bahut ek kar karke karna kiya raha rahi rahe gaya gayi gaye"},
    {"hungarian",
     "a az egy és s meg vagy de hanem hogy ha mert mivel mint amikor bár is sem se ne nem én "
     "te ő mi ti ők engem téged őt minket titeket őket nekem neked neki nekünk nekik ez azt "
     "ezt ezek azok ennek annak ebben abban itt ott ki mit hol mikor hogyan miért milyen "
     "melyik aki akik ami amely amelyek ahol van vannak volt voltak vagyok vagyunk lesz lett "
     "lenne legyen nincs csak már még most igen nagyon minden után előtt között alatt felett "
     "nélkül által szerint"},
    {"indonesian",
     "yang dan atau tetapi tapi namun serta karena sebab jika kalau bila maka agar supaya "
     "bahwa sehingga ketika saat di ke dari pada untuk dengan oleh dalam tentang antara sampai "
     "hingga tanpa sejak saya aku kamu anda engkau dia ia beliau kami kita kalian mereka ini "
     "itu tersebut sini situ sana apa siapa mana kapan bagaimana mengapa berapa adalah ialah "
     "ada tidak bukan belum sudah telah akan sedang masih bisa dapat harus boleh juga hanya "
     "saja lagi sangat lebih paling para sebuah seorang suatu seperti sebagai setiap semua"},
    {"italian",
     "il lo la i gli le l un uno una di a da in con su per tra fra del dello della dell dei "
     "degli delle al allo alla all ai agli alle dal dallo dalla dall dai dagli dalle nel nello "
     "nella nell nei negli nelle sul sullo sulla sull sui sugli sulle col coi e ed o od ma "
     "però se che perché come quando dove mentre anche né io me mi mio mia miei mie tu te ti "
     "tuo tua tuoi tue lui lei egli ella sé si suo sua suoi sue noi ci nostro nostra nostri "
     "nostre voi vi vostro vostra vostri vostre loro essi esse ne questo questa questi queste "
     "quest quello quella quelli quelle quel quei quegli ciò chi cui quale quali cosa quanto "
     "sono sei è siamo siete era erano ero eravamo essere stato stata stati state sarà saranno "
     "sarebbe sia ho hai ha abbiamo avete hanno avevo aveva avevano avere avrà non più molto "
     "tutto tutti tutta tutte"},
    {"japanese",
     "は が を に へ で と も の や か から まで より など ね よ な ば て って でも だけ しか ほど だ です である でし でした でしょ う ます まし "
     "ました ませ ません ない なかっ た たい れる られ られる せる これ それ あれ どれ この その あの どの ここ そこ あそこ どこ こう そう ああ どう 何 誰 "
     "いつ なぜ 私 あなた 彼 彼女 私たち する し さ した して いる い ある あり なる なり こと もの ため よう また そして しかし または および という "
     "として について"},
    {"kazakh",
     "және мен бен пен да де та те немесе я бірақ алайда егер өйткені себебі сондықтан үшін "
     "туралы дейін кейін бұрын арқылы сияқты бойынша сен сіз ол біз сендер сіздер олар менің "
     "сенің сіздің оның біздің олардың маған саған оған бізге оларға өз өзі бұл осы сол мына "
     "ана кім не қандай қай қайда қашан қалай неге бір әр барлық бәрі өте тек ғана емес жоқ "
     "бар еді екен болды болады болып деп"},
    {"nepali",
     "र तथा वा तर पनि यदि भने किनभने त म हामी तिमी तपाईं तपाई ऊ उनी उहाँ उनीहरू मेरो हाम्रो "
     "तिम्रो तपाईंको उसको उनको मलाई उसलाई यो त्यो यी ती यस त्यस यहाँ त्यहाँ जो जुन जब के को "
     "कुन कहाँ कहिले किन कसरी मा ले लाई बाट सँग देखि सम्म लागि अनुसार का की एक सबै धेरै छ छन् "
     "छु थियो थिए हो हुन् हुन्छ भयो भएको गर्न गरेको छैन होइन न नै"},
    {"norwegian",
     "og eller men at om når da mens fordi hvis som der så en ei et den det de i på av til fra "
     "med for ved over under etter før mellom uten mot ut inn opp ned jeg meg min mi mitt mine "
     "du deg din di ditt dine han ham hans hun henne hennes vi oss vår vårt våre dere deres "
     "dem seg sin si sitt sine man denne dette disse hva hvem hvor hvordan hvorfor hvilken "
     "hvilket hvilke ikke også bare nå her alle alt noe noen mye mer er var være vært har "
     "hadde ha hatt blir ble bli blitt kan kunne skal skulle vil ville må måtte"},
    {"portuguese",
     "o a os as um uma uns umas e ou mas nem que se porque como quando onde enquanto embora "
     "pois de do da dos das em no na nos nas num numa à às ao aos por pelo pela pelos pelas "
     "para pra com sem sobre sob entre até desde contra após eu me mim meu minha meus minhas "
     "tu te ti teu tua teus tuas ele ela lhe seu sua seus suas nós nosso nossa nossos nossas "
     "vós vos você vocês eles elas lhes si consigo este esta estes estas isto esse essa esses "
     "essas isso aquele aquela aqueles aquelas aquilo quem qual quais cujo cuja sou é somos "
     "são era eram foi foram ser sido será serão seria seja estou está estamos estão estava "
     "estavam estar esteve tenho tem temos têm tinha tinham ter teve há havia haver não já "
     "também só muito mais menos mesmo todo toda todos todas"},
    {"romanian",
     "și sau ori dar însă iar că să dacă deși când unde cum deoarece fiindcă ca de din la în "
     "într pe cu fără pentru prin spre sub peste între până după lângă despre un o unui unei "
     "niște al a ai ale lui cel cea cei cele eu mă îmi mi tu te îți ți el ea îl îi i noi ne "
     "voi vă ei ele le lor se își meu mea mei mele tău ta tăi tale său sa săi sale nostru "
     "noastră vostru voastră acest această acești aceste acesta aceasta acestea acel acea acei "
     "acele ce care cine cui nu da mai foarte tot toată toți toate sunt ești este e suntem "
     "sunteți era erau fi fost fie am are avem aveți au avea avut va vor"},
    {"russian",
     "и а но или да же ли бы если чтобы что как когда где куда потому так то ни не нет в во на "
     "с со к ко по из изо у о об от до для за под над при про без через между перед после "
     "около я меня мне мной мой моя моё мое мои ты тебя тебе тобой твой твоя твоё твои он его "
     "ему им нём нем она её ее ей ней оно мы нас нам нами наш наша наше наши вы вас вам вами "
     "ваш ваша ваше ваши они их ими них себя себе свой своя своё свои этот эта это эти этого "
     "этой этих этому тот та те того той тех тому кто кого кому чего чему чем какой какая "
     "какое какие который которая которое которые был была было были быть будет будут буду "
     "есть уже ещё еще только даже очень тоже также там тут здесь вот весь вся всё все всех "
     "всего"},
    {"slovene",
     "in ali pa a ampak toda temveč da če ker ko kot čeprav zato torej v na z s k h o od do iz "
     "za pri po pod nad pred med brez skozi proti jaz mene meni me mi ti tebe tebi te on ona "
     "ono njega njej njemu ga jo mu ji midva nas nam vi vas vam oni one njih njim jih jim moj "
     "moja moje tvoj tvoja njegov njen naš vaš njihov svoj se si ta to tega tem tisti tista "
     "kdo kaj kje kdaj kako zakaj kateri katera ki ne še že tudi samo zelo bolj vse vsi sem je "
     "smo ste so bil bila bilo bili bile biti bo bodo bom ni niso"},
    {"spanish",
     "el la los las lo un una unos unas y e o u pero sino ni que si porque como cuando donde "
     "mientras aunque pues de del a al en por para con sin sobre entre hasta desde contra "
     "según tras ante durante yo me mí mi mis mío mía tú te ti tu tus él ella ello le se sí su "
     "sus suyo suya nosotros nosotras nos nuestro nuestra nuestros nuestras vosotros vosotras "
     "os vuestro vuestra usted ustedes ellos ellas les este esta estos estas esto ese esa esos "
     "esas eso aquel aquella aquellos aquellas aquello quien quienes qué quién cuál cual "
     "cuales cuyo cómo cuándo dónde soy eres es somos sois son era eran fue fueron ser sido "
     "será serán sería sea estoy está estamos están estaba estaban estar he has ha hemos han "
     "había habían haber hay no ya también muy más menos todo toda todos todas otro otra otros "
     "otras"},
    {"swedish",
     "och eller men att om när då medan eftersom för som så en ett den det de i på av till "
     "från med vid över under efter före mellan utan mot ut in upp ner genom jag mig min mitt "
     "mina du dig din ditt dina han honom hans hon henne hennes vi oss vår vårt våra ni er ert "
     "era dem deras sig sin sitt sina man denna detta dessa vad vem var hur varför vilken "
     "vilket vilka inte också bara nu här där alla allt något någon några mycket mer är vara "
     "varit har hade ha haft blir blev bli blivit kan kunde ska skall skulle vill ville måste"},
    {"tajik",
     "ва ё аммо лекин вале ки агар зеро чун то пас ҳам низ дар ба аз бо барои бе байни болои "
     "зери пеш баъд оид ман ту вай ӯ мо шумо онҳо маро туро ӯро моро шуморо худ ин он ҳамин "
     "ҳамон инҳо чӣ кӣ кадом куҷо кай чаро чанд як ҳар ҳама хеле бисёр не нест аст ҳаст буд "
     "буданд бошад шуд мешавад кард карда шуда"},
    {"turkish",
     "ve veya ya yahut da de ile ama fakat ancak lakin ki çünkü eğer ise hem için gibi kadar "
     "göre sonra önce beri dolayı karşı üzere ben beni bana benim sen seni sana senin o onu "
     "ona onun biz bizi bize bizim siz sizi size sizin onlar onları onlara onların kendi "
     "kendisi bu bunu buna bunun bunlar şu şunu şunlar ne neden niçin nasıl nerede kim kime "
     "hangi kaç bir her bazı tüm bütün hiç çok daha en değil var yok mı mi mu mü idi olan "
     "olarak oldu olur"},
};
// clang-format on

}  // namespace

std::string_view StopwordsOf(std::string_view language) {
  const auto* const found = std::lower_bound(
      std::begin(kStopwords), std::end(kStopwords), language,
      [](const Stopwords& list, std::string_view target) { return list.language < target; });
  const bool is_known = found != std::end(kStopwords) && found->language == language;
  return is_known ? found->words : std::string_view();
}

}  // namespace vectron
